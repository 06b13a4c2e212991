package importer

import (
	"cmp"
	"context"
	"encoding/base64"
	"math/big"
	"path"
	"slices"

	"github.com/granary-dev/granary/internal/base/excerpt"
	"github.com/granary-dev/granary/internal/dataset/tabular"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// A batch bounds how far one grain runs ahead of another, and how many outcomes a killed import leaves unknown.
const (
	batchEvents = 4000
	batchBytes  = 16 << 20
)

// batch is the events of one entry in the log.
type batch struct {
	grain string
	items []item
	ids   []string
	bytes int
}

// outcome is what became of an event.
type outcome struct {
	duplicate bool
	// problem is why the row is refused. With delivered, it must still not be sent again.
	problem   string
	delivered bool
}

// transport takes batches to the cluster.
type transport interface {
	// ahead is how many batches may start after one that has not been waited for.
	ahead() int
	start(context.Context, *batch)
	// wait is called in the order of start. It returns an error if any outcome is unknown.
	wait(context.Context, *batch) ([]outcome, error)
	close()
}

// sender logs and sends batches.
type sender struct {
	Options
	transport transport
	report    Report
	// refusedLines is a bit set.
	refusedLines big.Int

	next    *batch
	started []*batch
}

func (s *sender) refuse(line int, problem string) error {
	s.report.Refused++
	s.refusedLines.SetBit(&s.refusedLines, line, 1)
	return s.Reject(&tabular.RowError{Line: line, Problem: problem})
}

func (s *sender) add(ctx context.Context, it item, revision int64) error {
	if s.DryRun {
		s.report.Published++
		return nil
	}
	b, id := s.next, record().Int(it.identity).Int(hash(record().Int(it.content).Int(revision)))
	b.items, b.ids = append(b.items, it), append(b.ids, base64.RawURLEncoding.EncodeToString(id))
	if b.bytes += it.size; len(b.items) < batchEvents && b.bytes < batchBytes {
		return nil
	}
	return s.flush(ctx)
}

func (s *sender) flush(ctx context.Context) error {
	b := s.next
	if len(b.items) == 0 {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // an interrupted import leaves no outcome unknown
	if err := s.announce(ctx, b); err != nil {
		return err
	}
	s.transport.start(ctx, b)
	s.next, s.started = &batch{}, append(s.started, b)
	return s.finish(ctx, s.transport.ahead())
}

// finish logs the outcomes of all but the latest batches. After an error, the rest stay unfinished.
func (s *sender) finish(ctx context.Context, leave int) error {
	for ; len(s.started) > leave; s.started = s.started[1:] {
		if err := s.finishBatch(context.WithoutCancel(ctx), s.started[0]); err != nil {
			s.started = nil
			return err
		}
	}
	return nil
}

func (s *sender) finishBatch(ctx context.Context, b *batch) error {
	outcomes, err := s.transport.wait(ctx, b)
	if err != nil {
		return err
	}
	var finished importlogv1.Finished
	for i, o := range outcomes {
		switch {
		case o.problem != "":
			if err = cmp.Or(err, s.refuse(b.items[i].line, o.problem)); !o.delivered {
				finished.Refused = append(finished.Refused, uint32(i))
			}
		case o.duplicate:
			s.report.AlreadyImported++
		default:
			s.report.Published++
		}
	}
	return cmp.Or(s.writeLog(ctx, b.grain, &finished), err)
}

func (s *sender) announce(ctx context.Context, b *batch) error {
	started := &importlogv1.Started{File: excerpt.Of(path.Base(s.File))}
	for _, it := range b.items {
		started.Identities = append(started.Identities, it.identity)
		started.Contents = append(started.Contents, it.content)
	}
	byTime := func(a, b item) int { return a.time.Compare(b.time) }
	b.grain = s.newBatchGrain(slices.MinFunc(b.items, byTime).time, slices.MaxFunc(b.items, byTime).time)
	return s.writeLog(ctx, b.grain, started)
}
