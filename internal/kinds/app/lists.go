package app

import (
	"fmt"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/table"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of an app's block and allow lists together, which keep the grain of its lists within what a node caches.
const (
	MaxListed      = 100_000
	MaxListedBytes = 4 << 20
)

var lists = grains.Kind[*pb.Lists]{
	Name: ListsKind, Version: namedListsVersion, Doc: "The block, allow and named lists of an app.",
	Handlers: grains.Handlers[*pb.Lists]{grains.On(changeLists), grains.On(editList), grains.On(installList),
		grains.On(announceParts), grains.On(releaseParts)},
	Earlier: []grains.Logic[*pb.Lists]{{Version: 1, Handlers: grains.Handlers[*pb.Lists]{grains.On(changeListsV1)}}},
}

const namedListsVersion = 2

// HasNamedLists reports whether every node of a cluster knows named lists.
func HasNamedLists(catalog *grains.Catalog) bool {
	kind, ok := catalog.Kind(ListsKind)
	return ok && catalog.ActiveVersion(kind) >= namedListsVersion
}

// ListsGrain returns the grain with an app's lists.
func ListsGrain(app string) string { return ListsKind + "/" + app }

// changeLists edits both built-in lists at once. That also migrates them from the form of version 1.
func changeLists(t *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
	both, changed := table.BuiltInAt(s, t.Now().UnixMicro()).Change(e)
	var keys, bytes int
	for entry := range both.Entries() {
		keys++
		bytes += len(entry.Key)
	}
	if err := checkListed(keys, bytes); err != nil {
		return err
	}
	both.StoreIn(s)
	t.Reply(&pb.ListsChanged{Changed: uint32(changed)})
	return nil
}

func checkListed(keys, bytes int) error {
	if keys > MaxListed || bytes > MaxListedBytes {
		return grains.Reject(fmt.Sprintf("the lists of an app may have at most %d keys and %d MiB; remove some",
			MaxListed, MaxListedBytes>>20))
	}
	return nil
}
