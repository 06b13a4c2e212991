// Package listkind has the kinds that keep an app's block, allow and named lists, and the parts with the rows of a
// named list. A turn of another kind reads them by returning a [Lookup], and then calling [Read].
package listkind

import (
	"fmt"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/table"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of an app's block and allow lists together, which keep the grain of its lists within what a node caches.
const (
	MaxListed      = 100_000
	MaxListedBytes = 4 << 20
)

// Kind has the lists of one app.
var Kind = grains.Kind[*pb.Lists]{
	Name: app.ListsKind, Version: 4, Doc: "The block, allow and named lists of an app.",
	ExpectedStateBytes: app.BoundedStateBytes,
	Handlers: grains.Handlers[*pb.Lists]{grains.On(changeExpected), grains.On(editExpected),
		grains.On(installExpected), grains.On(announceParts), grains.On(releaseParts)},
	Earlier: []grains.Logic[*pb.Lists]{
		{Version: 1, Handlers: grains.Handlers[*pb.Lists]{grains.On(changeListsV1)}},
		{Version: 2, Handlers: listHandlers(changeListsV2)},
		{Version: 3, Handlers: listHandlers(changeLists)},
	},
}

// listHandlers returns those of the versions 2 and 3, which ignore what a sender expects and who it is.
func listHandlers(change func(*grains.Turn, *pb.Lists, *pb.ChangeLists) error) grains.Handlers[*pb.Lists] {
	return grains.Handlers[*pb.Lists]{grains.On(change), grains.On(editList), grains.On(installList),
		grains.On(announceParts), grains.On(releaseParts)}
}

func changeLists(t *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
	_, err := changeEntries(t, s, table.BuiltInAt(s, t.Now().UnixMicro()).Canonical(), e)
	return err
}

// changeEntries edits both built-in lists at once. That also migrates them from the forms of earlier versions.
func changeEntries(t *grains.Turn, s *pb.Lists, before table.BuiltIn, e *pb.ChangeLists) (changed int, _ error) {
	change := &pb.ChangeLists{Name: e.Name, Remove: e.Remove, Blocked: e.Blocked, Until: e.Until}
	kept := map[string]bool{}
	for _, key := range e.Keys {
		key = table.CanonicalKey(key)
		old, _ := before.Get(e.Name, key)
		shortens := old.Blocked && !e.Remove && table.CompareEnds(e.Until, old.Until) < 0
		switch {
		case !shortens || e.Shorten:
			change.Keys = append(change.Keys, key)
		case e.Blocked:
			kept[key] = true
		default:
			return 0, grains.Reject(fmt.Sprintf(
				"%q is blocked for longer than it would be allowed; to end the block, unlist the key or set shorten", key))
		}
	}
	after, changed := before.Change(change)
	return changed, storeListed(t, s, after, &pb.ListsChanged{Changed: uint32(changed), Kept: uint32(len(kept))})
}

// changeListsV2 takes addresses as texts, and replaces every earlier entry.
func changeListsV2(t *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
	after, changed := table.BuiltInAt(s, t.Now().UnixMicro()).Change(e)
	return storeListed(t, s, after, &pb.ListsChanged{Changed: uint32(changed)})
}

func storeListed(t *grains.Turn, s *pb.Lists, both table.BuiltIn, reply *pb.ListsChanged) error {
	var keys, bytes int
	for entry := range both.Entries() {
		keys++
		bytes += len(entry.Key)
	}
	if err := checkListed(keys, bytes); err != nil {
		return err
	}
	both.StoreIn(s)
	t.Reply(reply)
	return nil
}

func checkListed(keys, bytes int) error {
	if keys > MaxListed || bytes > MaxListedBytes {
		return grains.Reject(fmt.Sprintf("the lists of an app may have at most %d keys and %d MiB; remove some",
			MaxListed, MaxListedBytes>>20))
	}
	return nil
}
