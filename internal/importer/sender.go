package importer

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"path"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/tabular"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// A batch bounds how far one grain runs ahead of another, and how many outcomes a killed import leaves unknown.
const (
	batchEvents = 4000
	batchBytes  = 16 << 20
)

// sender publishes one logged batch at a time.
type sender struct {
	Options
	producer *client.Producer
	source   string
	report   Report

	items  []item
	events []*granaryv1.Event
	bytes  int
}

func newSender(o Options) (*sender, error) {
	producer, err := client.NewProducer(o.Conn, client.ProducerOptions{BatchEvents: 500, GiveUp: o.RetryFor})
	return &sender{Options: o, producer: producer, source: "import:" + o.Source}, err
}

func (s *sender) refuse(line int, problem string) error {
	s.report.Refused++
	return s.Reject(&tabular.RowError{Line: line, Problem: problem})
}

func (s *sender) add(ctx context.Context, it item, revision int64) error {
	if s.DryRun {
		s.report.Published++
		return nil
	}
	e := it.event()
	id := record().Int(it.identity).Int(hash(record().Int(it.content).Int(revision)))
	e.Source, e.Id = s.source, base64.RawURLEncoding.EncodeToString(id)
	s.items, s.events = append(s.items, it), append(s.events, e)
	if s.bytes += len(e.GetProtobuf()); len(s.events) < batchEvents && s.bytes < batchBytes {
		return nil
	}
	return s.flush(ctx)
}

func (s *sender) flush(ctx context.Context) error {
	if len(s.items) == 0 {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // an interrupted import leaves no outcome unknown
	grain, err := s.announce(ctx)
	if err != nil {
		return err
	}
	outcomes, err := s.publish(ctx)
	if err != nil {
		return err
	}
	var finished importlogv1.Finished
	for i, outcome := range outcomes {
		if outcome == nil {
			s.report.Published++
			continue
		}
		problem := s.events[i].GetGrain() + ": " + status.Convert(outcome).Message()
		if status.Code(outcome) == codes.Internal { // resending would count twice if the dead letter is retried
			problem += "; see granary deadletter ls"
		} else {
			finished.Refused = append(finished.Refused, uint32(i))
		}
		err = cmp.Or(err, s.refuse(s.items[i].line, problem))
	}
	s.items, s.events, s.bytes = s.items[:0], s.events[:0], 0
	return cmp.Or(s.writeLog(ctx, grain, &finished), err)
}

func (s *sender) announce(ctx context.Context) (grain string, err error) {
	started := &importlogv1.Started{File: excerpt.Of(path.Base(s.File))}
	for _, it := range s.items {
		started.Identities = append(started.Identities, it.identity)
		started.Contents = append(started.Contents, it.content)
	}
	byTime := func(a, b item) int { return a.time.Compare(b.time) }
	grain = s.newBatchGrain(slices.MinFunc(s.items, byTime).time, slices.MaxFunc(s.items, byTime).time)
	return grain, s.writeLog(ctx, grain, started)
}

// publish returns each event's refusal or nil, or an error if any outcome is unknown.
func (s *sender) publish(ctx context.Context) ([]error, error) {
	outcomes := make([]error, len(s.events))
	for i, e := range s.events {
		err := s.producer.Publish(ctx, e, func(r client.Result) { outcomes[i] = r.Err })
		if errors.Is(err, client.ErrTooLarge) {
			outcomes[i] = err
		} else if err != nil {
			return nil, err
		}
	}
	if err := s.producer.Flush(ctx); err != nil {
		return nil, err
	}
	for _, err := range outcomes {
		if errors.Is(err, client.ErrUnknown) || errors.Is(err, client.ErrNotSent) {
			return nil, err
		}
	}
	return outcomes, nil
}
