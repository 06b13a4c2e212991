package listkind

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var (
	listedNames = []string{"ip", "ip2"}
	listedKeys  = []string{"10.0.0.0/16", "10.0.0.0/8", "10.0.0.1", "10.0.0.9/16", "10.1.0.0/16", "10.2.0.1",
		"2001:DB8::/32", "2001:db8::1", "a", "a/b"}
)

// upgradedAt runs version 1 of the lists before a seq, and version 2 from there.
func upgradedAt(t *testing.T, seq uint64) *grainstest.Cluster {
	change := func(turn *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
		if turn.Seq() < seq {
			return changeListsV1(turn, s, e)
		}
		return changeListsV2(turn, s, e)
	}
	kind := grains.Kind[*pb.Lists]{Name: app.ListsKind, Version: 1,
		Handlers: grains.Handlers[*pb.Lists]{grains.On(change)}}
	return grainstest.NewCluster(t, kind.MustDefine())
}

func TestBuiltInListsEqualThoseOfVersion1(t *testing.T) {
	const steps = 40
	grain := app.ListsGrain("shop")
	for seed := range uint64(steps) {
		random, old, upgraded := rand.New(rand.NewPCG(seed, 1)), upgradedAt(t, steps+1), upgradedAt(t, seed)
		for range steps {
			e := &pb.ChangeLists{Name: listedNames[random.IntN(2)], Remove: random.IntN(4) == 0, Blocked: random.IntN(2) == 0,
				Keys: slices.DeleteFunc(slices.Clone(listedKeys), func(string) bool { return random.IntN(4) > 0 })}
			if random.IntN(2) == 0 {
				e.Until = old.Now().Add(time.Duration(random.IntN(5)) * time.Second).UnixMicro()
			}
			want, _ := old.Publish(grain, grainstest.Event{Message: e})
			got, err := upgraded.Publish(grain, grainstest.Event{Message: e})
			if err != nil || !proto.Equal(got, want) {
				t.Fatalf("seed %d: %v: got %v (%v), want %v", seed, e, got, err, want)
			}
			old.Advance(time.Second)
			upgraded.Advance(time.Second)
			expectSameEntries(t, upgraded.State(grain).(*pb.Lists), old.State(grain).(*pb.Lists), old.Now().UnixMicro())
		}
		if left := upgraded.State(grain).(*pb.Lists).Lists; len(left) > 0 {
			t.Fatalf("seed %d: not migrated: %v", seed, left)
		}
	}
}

func expectSameEntries(t *testing.T, state, old *pb.Lists, now int64) {
	t.Helper()
	both, got, want := table.BuiltInAt(state, now), map[table.Entry]int{}, map[table.Entry]int{}
	for entry := range both.Entries() {
		got[entry]++
	}
	for _, l := range old.Lists {
		for i, until := range l.Until {
			if until == 0 || until > now {
				want[table.Entry{Scope: l.Name, Key: l.Keys[i], Blocked: l.Blocked[i], Until: until}]++
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	for _, name := range listedNames {
		for _, key := range listedKeys {
			blocks := func(e table.Entry) bool { return e.Blocked && e.Scope == name && coversKey(e.Key, key) }
			_, found := both.Block.FindIn(name, key, true)
			if found != slices.ContainsFunc(slices.Collect(maps.Keys(want)), blocks) {
				t.Fatalf("%s %s is blocked: %t, with %v", name, key, found, want)
			}
		}
	}
}

func coversKey(entry, key string) bool {
	outer, _ := netip.ParsePrefix(entry)
	inner, _ := netip.ParsePrefix(key)
	addr, _ := netip.ParseAddr(key)
	return entry == key || outer.Contains(addr) || outer.Overlaps(inner) && outer.Bits() <= inner.Bits()
}
