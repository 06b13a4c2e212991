package versions

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/persistence"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// ownKind returns a user's kind with all versions up to one.
func ownKind(name string, version uint32) *grains.Definition {
	type state = *wrapperspb.StringValue
	handlers := grains.Handlers[state]{grains.On(func(*grains.Turn, state, *wrapperspb.BoolValue) error { return nil })}
	kind := grains.Kind[state]{Name: name, Version: version, Handlers: handlers}
	for earlier := uint32(1); earlier < version; earlier++ {
		kind.Earlier = append(kind.Earlier, grains.Logic[state]{Version: earlier, Handlers: handlers})
	}
	return kind.MustDefine()
}

func TestUsersKindWithABuiltInNameHasNoFloor(t *testing.T) {
	if floor := FloorOf(must(grains.NewCatalog(ownKind("user", 3)))); len(floor) > 0 {
		t.Errorf("got the floor %v", floor)
	}
	if got := FloorOf(catalog.Builtin())["user"]; got != floorKinds["user"] {
		t.Errorf("the built-in user has the floor %d", got)
	}
}

func TestWhichDirectoriesCanBeHeld(t *testing.T) {
	active := func(cluster uint32, kinds map[string]uint32) persistence.Identity {
		return persistence.Identity{NodeID: 1, Active: &persistence.Versions{Cluster: cluster, Kinds: kinds}}
	}
	restored := func(kinds map[string][]string) persistence.Identity {
		return persistence.Identity{NodeID: 1, Restored: true, Kinds: kinds}
	}
	const cluster = clusterversion.Floor
	for name, c := range map[string]struct {
		id   persistence.Identity
		want bool
	}{
		"at the floor":                {active(cluster, floorKinds), true},
		"without a built-in kind":     {active(cluster, map[string]uint32{"user": 3}), true},
		"an older kind":               {active(cluster, map[string]uint32{"user": 2}), false},
		"an older cluster version":    {active(cluster-1, floorKinds), false},
		"without recorded versions":   {persistence.Identity{NodeID: 1}, false},
		"waiting to join":             {persistence.Identity{}, true},
		"restored from 0.9.0":         {restored(map[string][]string{"granary.app": nil, "granary.erasure": nil}), true},
		"restored from 0.8.0":         {restored(map[string][]string{"granary.app": nil}), false},
		"restored from an older copy": {restored(nil), false},
	} {
		floor := Floor(floorKinds)
		if err := floor.CheckHold(c.id, true); (err == nil) != c.want {
			t.Errorf("%s: got %v", name, err)
		}
		if err := floor.CheckHold(c.id, false); err != nil {
			t.Errorf("%s, without a hold: %v", name, err)
		}
	}
}

// A backup records no versions, so a hold after a restore must infer them.
func TestHoldAfterARestore(t *testing.T) {
	options := persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1, CacheBytes: 1 << 20, GatherBytes: 1 << 20}
	restored := must(persistence.Open(options))
	recorded, _ := collectFields(must(grains.NewCatalog(ownKind("cart", 2))))
	must(0, restored.SetKinds(map[string][]string{"account": nil, "cart": recorded["cart"].Encoded()}))
	must(0, restored.Detach("0123456789abcdef0123456789abcdef", 1))
	must(0, restored.Close())

	store := must(persistence.Open(options))
	defer store.Close()
	kinds := append(catalog.Definitions(), ownKind("cart", 3), ownKind("added", 1))
	l := must(NewLocal(must(grains.NewCatalog(kinds...)), store, Settings{Hold: true}))
	l.journaled = map[string]uint32{"cart": 2, "account": 3}
	must(0, l.Open(true))
	for kind, want := range map[string]uint32{"account": floorKinds["account"], "cart": 2, "added": 0} {
		if got := l.Kind(kind); got != want || !l.Active().Held {
			t.Errorf("%s has version %d, want %d; held: %v", kind, got, want, l.Active().Held)
		}
	}
	if gate := l.differences.Load().gates["cart"]; gate != nil {
		t.Error("the recorded fields of cart are not active")
	}
}
