package history

import (
	"context"
	"errors"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	replayPageBytes = 1 << 20
	// replayStepCost keeps a step, during which the shard runs no turn, to a few milliseconds.
	replayStepCost  = 256 << 10
	replayStateCost = 1 << 10
)

// The jobs of ReplayService run on shard leaders. Gateways have validated their requests.
var (
	recordsPage = shardcall.NewJob(v1.ReplayService_ReadRecords_FullMethodName,
		func(req *v1.ReadRecordsRequest) shardcall.Step[v1.ReadRecordsResponse] {
			return (&recordsJob{req: req}).step
		})
	statesPage = shardcall.NewJob(v1.ReplayService_ReadStates_FullMethodName,
		func(req *v1.ReadStatesRequest) shardcall.Step[v1.ReadStatesResponse] {
			return (&statesJob{req: req}).step
		})
)

// recordsJob reads one page of records.
type recordsJob struct {
	req        *v1.ReadRecordsRequest
	res        v1.ReadRecordsResponse
	begun      bool
	read, size int
}

func (j *recordsJob) step(s *actors.Shard) (*v1.ReadRecordsResponse, *actors.Background, error) {
	switch {
	case !j.begun:
		extent, err := s.Extent()
		if err != nil {
			return nil, nil, err
		}
		if j.begun = true; j.req.GetRange().GetLastIndex() > extent.Applied.Index {
			return nil, nil, actors.Fail(actors.OutOfRange, "the journal ends at index %d, before the range",
				extent.Applied.Index)
		}
		return nil, &actors.Background{Run: func(ctx context.Context) error { return j.readPage(ctx, extent) }}, nil
	case j.read > 0:
		defer func() { j.read = 0 }()
		return nil, &actors.Background{Cost: j.read / scan.ReadDiscount}, nil
	}
	return &j.res, nil, nil
}

func (j *recordsJob) readPage(ctx context.Context, extent actors.Extent) error {
	shard := j.req.GetRange().GetShard()
	p := scan.JournalPage{Store: extent.Store, Shard: shard, End: j.req.GetRange().GetLastIndex(),
		At: routing.Place{Lineage: shard, Index: j.req.AfterIndex, Data: j.req.AfterDataIndex}}
	var b entry.Builder
	full := func() bool { return j.size >= replayPageBytes }
	add := func(r *entry.Reader) error {
		err := j.selectRecords(&b, r)
		if err == nil && b.Len() > 0 {
			j.res.Entries, j.size = append(j.res.Entries, b.Close(r.Header)), j.size+b.Size()
		}
		return err
	}
	for {
		err := p.Read(ctx, routing.Filter{Kind: j.req.Kind, Retained: j.res.Expired}, full, add)
		if !errors.As(err, new(*routing.ExpiredError)) {
			j.res.Index, j.res.DataIndex, j.read = p.At.Index, p.At.Data, p.Bytes
			return err
		}
		j.res.Expired = true
	}
}

// selectRecords fills b with an entry's records of the kind and range, without the fields that no handler sees.
func (j *recordsJob) selectRecords(b *entry.Builder, r *entry.Reader) error {
	b.Reset(r.Header.TimeBase)
	var rec entry.Record
	for {
		if more, err := r.NextOf(j.req.Kind, &rec); !more || err != nil {
			return err
		}
		if !rec.Type.Numbered() && rec.Type != entry.Snapshot && rec.Type != entry.CompactionMark {
			continue
		}
		if hash := routing.Hash(rec.Kind, rec.Key); j.req.Range.FirstHash <= hash && hash <= j.req.Range.LastHash {
			rec.Source, rec.ID, rec.Producer, rec.Trace, rec.Headers = "", nil, "", nil, rec.Headers[:0]
			b.Append(&rec)
		}
	}
}

// statesJob reads one page of states without activating their grains. It leaves a state unset after any error.
type statesJob struct {
	req    *v1.ReadStatesRequest
	res    v1.ReadStatesResponse
	states *actors.StateScan // of the next grain
	size   int
}

func (j *statesJob) step(s *actors.Shard) (*v1.ReadStatesResponse, *actors.Background, error) {
	cost := 0
	for len(j.res.Grains) < len(j.req.Grains) && j.size < replayPageBytes && cost < replayStepCost {
		g := j.req.Grains[len(j.res.Grains)]
		if j.states == nil {
			j.states = &actors.StateScan{Kind: j.req.Kind, From: g.Key, To: g.Key + "\x00", At: g.TimeMicros, Limit: 1,
				Project: func(state []byte) []byte { return append([]byte{}, state...) }}
		}
		if next, err := s.ScanStates(j.states); err == nil && next != nil {
			if cost += next.Cost; next.Run != nil {
				return nil, &actors.Background{Cost: cost, Run: next.Run}, nil
			}
			continue
		} else if g.State = nil; err == nil && len(j.states.States) == 1 && j.states.States[0].Seq == g.Seq {
			g.State = j.states.States[0].State
		}
		j.res.Grains, j.states, j.size = append(j.res.Grains, g), nil, j.size+len(g.State)
		cost += replayStateCost + len(g.State)/scan.ReadDiscount
	}
	if cost > 0 {
		return nil, &actors.Background{Cost: cost}, nil
	}
	return &j.res, nil, nil
}
