package sim

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/probe"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// TestLookups runs the usual workload with probes that read before each append and each send, so the history checker
// covers parked inputs and verify covers journaled values.
func TestLookups(t *testing.T) {
	copies := map[bool]int{} // by whether they were degraded
	kind := probe.Kind
	kind.Handlers = slices.Concat(grains.Handlers[*probev1.Probe]{
		reading(copies, func(t *grains.Turn, s *probev1.Probe, e *probev1.Append) {
			if s.Values = append(s.Values, e.Value); e.To != "" {
				s.Balance -= e.Amount
				t.Send("probe/"+e.To, &probev1.Received{Value: e.Value, Amount: e.Amount})
			}
		}),
		reading(copies, func(_ *grains.Turn, s *probev1.Probe, e *probev1.Received) {
			s.Received, s.Balance = append(s.Received, e.Value), s.Balance+e.Amount
		}),
	}, kind.Handlers[2:])
	catalogs := versionsOf(kind)
	for i, s := range fresh(max(2, *seeds/4), several) {
		if s.seed%3 == 0 {
			s.nodes = 1
		}
		o := options(s)
		o.Catalog, o.Raised = catalogs[0], catalogs[1:]
		o.Verify = func(disk *Disk, dir string) error { return verifyDisk(catalogs[3], disk, dir) }
		r := Run(t, o)
		if err := r.Problem(again("TestLookups", s)); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			if other := Run(t, o); other.Hash != r.Hash {
				t.Errorf("two runs of seed %d differ: %s", s.seed, firstDifference(r.Timeline, other.Timeline))
			}
		}
	}
	if t.Logf("%d copies were read in time and %d were degraded", copies[false], copies[true]); copies[false] == 0 {
		t.Error("no read succeeded")
	}
}

// reading makes a handler that first reads its own grain and another one.
func reading[E interface {
	proto.Message
	GetValue() uint64
}](copies map[bool]int, handle func(*grains.Turn, *probev1.Probe, E)) grains.Handler[*probev1.Probe] {
	lookups := func(key string, e E) []grains.Lookup {
		v := e.GetValue()
		return []grains.Lookup{
			{Grain: grains.Ref{Kind: "probe", Key: key}, Stale: v%2 == 0, MaxAge: time.Duration(v%3) * time.Second},
			{Grain: grains.Ref{Kind: "probe", Key: "other" + strconv.Itoa(int(v%5))}},
		}
	}
	return grains.OnRead(lookups,
		func(r *grains.Reader, s *probev1.Probe, _ E) (*probev1.Reply, error) {
			own := grains.Other[*probev1.Probe](r, grains.Ref{Kind: "probe", Key: r.Key()})
			copies[own.Degraded]++
			if seen := own.State.Values; len(seen) > len(s.Values) || !slices.Equal(seen, s.Values[:len(seen)]) {
				return nil, fmt.Errorf("the copy %v is no prefix of %v", seen, s.Values)
			}
			return &probev1.Reply{Count: own.Seq}, nil
		},
		func(t *grains.Turn, s *probev1.Probe, e E, value *probev1.Reply) error {
			s.Sum += int64(value.Count)
			handle(t, s, e)
			return nil
		})
}
