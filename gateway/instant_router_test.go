package gateway

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// instant is a router whose shards are done at once.
type instant struct{ table routing.Table }

func (r instant) Table() routing.Table { return r.table }

func (r instant) Publish(_ context.Context, _ uint64, b *actors.Batch, _ bool) error {
	b.Refused = actors.Folded
	if cap(b.Results) < len(b.Events) {
		b.Results = make([]actors.Result, len(b.Events))
	}
	b.Results = b.Results[:len(b.Events)]
	b.Done(b)
	return nil
}

func (r instant) GiveUp(uint64, *actors.Batch) {}

func (r instant) Read(uint64, *actors.Read) error { return routing.ErrStopping }

func (r instant) GiveUpRead(uint64, *actors.Read) {}

func (r instant) Entries(_ context.Context, _ uint64, after routing.Place, _ uint64, _ int,
) ([]*entry.Reader, routing.Place, error) {
	return nil, after, routing.ErrStopping
}

func (r instant) Settle(uint64, *actors.Settle) error { return routing.ErrStopping }

// batchesOf returns batches of n transactions of 10,000 accounts.
func batchesOf(n int, producer bool) [][]byte {
	var out [][]byte
	next := 0
	for range 10_000 / n {
		req := &granaryv1.PublishStreamRequest{}
		for range n {
			payload, err := proto.Marshal(&accountv1.Charged{TransactionId: fmt.Sprintf("tx-%09d", next),
				Merchant: fmt.Sprintf("m%05d", next*7919%5000), AmountCents: int64(next%10_000) + 1})
			if err != nil {
				panic(err)
			}
			e := &granaryv1.Event{
				Grain: fmt.Sprintf("account/%010d", next*7919%10_000), Type: "Charged", Time: timestamppb.Now(),
				Payload: &granaryv1.Event_Protobuf{Protobuf: payload},
			}
			if !producer {
				e.Id, e.Source = fmt.Sprintf("tx-%09d", next), "bench"
			}
			req.Events = append(req.Events, e)
			next++
		}
		b, err := proto.Marshal(req)
		if err != nil {
			panic(err)
		}
		out = append(out, b)
	}
	return out
}

func quiet() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }
