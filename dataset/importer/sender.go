package importer

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"time"

	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// A batch bounds how far one grain runs ahead of another, and how many outcomes a killed import leaves unknown.
const (
	batchEvents = 4000
	batchBytes  = 16 << 20
)

// batch is events that are logged together.
type batch struct {
	importID string
	// grains has the entry in the log of each part that has events in the batch.
	grains map[*part]string
	items  []item
	ids    []string
	bytes  int
}

// outcome is what became of an event.
type outcome struct {
	duplicate bool
	// inRow marks a label that was not sent, because its row holds it.
	inRow bool
	// incomplete is set if its decision had incomplete values.
	incomplete bool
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
	own       *Import
	transport transport
	parts     []*part

	next    *batch
	started []*batch
	// uncounted says that an earlier run or attempt may have stored events that the summary lacks.
	uncounted bool
}

func (s *sender) add(ctx context.Context, it item, revision int64) error {
	if s.DryRun {
		it.part.countPublished(&it)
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
	if err == nil {
		err = s.logStoredLabels(ctx, b, outcomes)
	}
	if err != nil {
		return err
	}
	s.uncounted = s.uncounted || slices.ContainsFunc(outcomes, func(o outcome) bool { return o.duplicate })
	for _, p := range s.parts {
		if b.grains[p] == "" {
			continue
		}
		finished, rejectErr := p.count(b, outcomes)
		err = cmp.Or(err, rejectErr)
		logErr := s.writeLog(ctx, b.grains[p], finished)
		if logErr != nil {
			return logErr
		}
	}
	return cmp.Or(err, s.logProgress(ctx, false))
}

// count adds the outcomes of a part's events to its report. The message is valid with an error too.
func (p *part) count(b *batch, outcomes []outcome) (_ *importlogv1.Finished, err error) {
	finished, index := &importlogv1.Finished{}, uint32(0)
	for i, o := range outcomes {
		it, next := &b.items[i], index+1
		if it.declared != 0 {
			next++
		}
		switch {
		case it.part != p:
			continue
		case o.inRow:
		case o.problem != "":
			err = cmp.Or(err, p.refuse(it.line, o.problem))
			for ; !o.delivered && index < next; index++ {
				finished.Refused = append(finished.Refused, index)
			}
		case o.duplicate:
			p.report.AlreadyImported++
		default:
			p.countPublished(it)
			if o.incomplete {
				p.report.Incomplete++
			}
		}
		index = next
	}
	return finished, err
}

func (s *sender) announce(ctx context.Context, b *batch) error {
	if s.own.Summary == nil {
		err := s.logProgress(ctx, false)
		if err != nil {
			return err
		}
	}
	b.importID, b.grains = s.own.ID, map[*part]string{}
	for _, p := range s.parts {
		started := &importlogv1.Started{File: p.fileName()}
		var times []time.Time
		for _, it := range b.items {
			if it.part == p {
				started.Identities = append(started.Identities, it.identity)
				started.Contents = append(started.Contents, it.content)
				times = append(times, it.time)
			}
			if it.part == p && it.declared != 0 {
				started.Identities = append(started.Identities, ^it.identity)
				started.Contents = append(started.Contents, it.declared)
			}
		}
		if times == nil {
			continue
		}
		first, last := slices.MinFunc(times, time.Time.Compare), slices.MaxFunc(times, time.Time.Compare)
		b.grains[p] = p.newBatchGrain(first, last, b.importID)
		err := s.writeLog(ctx, b.grains[p], started)
		if err != nil {
			return err
		}
	}
	return nil
}
