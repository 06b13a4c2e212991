package importer

import (
	"cmp"
	"context"
	"encoding/base64"
	"math/big"
	"path"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/internal/base/excerpt"
	"github.com/granary-dev/granary/internal/dataset/tabular"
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
	report Report
	// refusedLines is a bit set.
	refusedLines big.Int

	items  []item
	events []*granaryv1.Event
	bytes  int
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
	e := it.event()
	if s.History {
		setHistory(e, true)
	}
	id := record().Int(it.identity).Int(hash(record().Int(it.content).Int(revision)))
	e.Source, e.Id = "import:"+s.Source, base64.RawURLEncoding.EncodeToString(id)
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
	results := make([]*granaryv1.Result, len(s.events))
	if err := s.publish(ctx, s.events, results); err != nil {
		return err
	}
	if err := s.resolveConflicts(ctx, s.events, results); err != nil {
		return err
	}
	var finished importlogv1.Finished
	for i, r := range results {
		// A dead letter counts as delivered, because an operator may retry it.
		if r.GetStatus().GetCode() != 0 && !isDeadLetter(r) {
			finished.Refused = append(finished.Refused, uint32(i))
		}
		err = cmp.Or(err, s.count(i, r))
	}
	s.items, s.events, s.bytes = s.items[:0], s.events[:0], 0
	return cmp.Or(s.writeLog(ctx, grain, &finished), err)
}

func isDeadLetter(r *granaryv1.Result) bool {
	return codes.Code(r.GetStatus().GetCode()) == codes.Internal && r.GetSeq() > 0
}

func (s *sender) count(i int, r *granaryv1.Result) error {
	switch {
	case r.GetStatus().GetCode() != 0:
		problem := s.events[i].GetGrain() + ": " + r.GetStatus().GetMessage()
		if isDeadLetter(r) {
			problem += "; see granary deadletter ls"
		}
		return s.refuse(s.items[i].line, problem)
	case r.GetDuplicate():
		s.report.AlreadyImported++
	default:
		s.report.Published++
	}
	return nil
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
