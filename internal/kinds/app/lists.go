package app

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/table"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of an app's block and allow lists together, which keep them within what a node caches.
const (
	MaxListed      = 100_000
	MaxListedBytes = 4 << 20
)

var lists = grains.Kind[*pb.Lists]{
	Name: ListsKind, Version: 2, Doc: "The block, allow and named lists of an app.",
	Handlers: grains.Handlers[*pb.Lists]{grains.On(changeLists), grains.On(editList), grains.On(installList),
		grains.On(announceParts), grains.On(releaseParts)},
	Earlier: []grains.Logic[*pb.Lists]{{Version: 1, Handlers: grains.Handlers[*pb.Lists]{grains.On(changeListsV1)}}},
}

// ListsGrain returns the grain with an app's lists.
func ListsGrain(app string) string { return ListsKind + "/" + app }

func changeLists(t *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
	err := changeListsV1(t, s, e)
	if err != nil {
		return err
	}
	for _, l := range s.Lists {
		l.PrefixLengths = table.PrefixLengths(l.Keys)
	}
	s.HasPrefixLengths = true
	return nil
}

// changeListsV1 also drops the entries that have ended.
func changeListsV1(t *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
	all := slices.Clone(s.Lists)
	i, found := slices.BinarySearchFunc(all, e.Name, func(l *pb.ListedKeys, name string) int {
		return strings.Compare(l.Name, name)
	})
	if !found {
		all = slices.Insert(all, i, &pb.ListedKeys{Name: e.Name})
	}
	reply, keys, bytes := &pb.ListsChanged{}, 0, 0
	for i, list := range all {
		change := e
		if list.Name != e.Name {
			change = &pb.ChangeLists{}
		}
		all[i] = mergeList(list, change, t.Now().UnixMicro(), reply)
		for _, key := range all[i].Keys {
			keys, bytes = keys+1, bytes+len(key)
		}
	}
	if keys > MaxListed || bytes > MaxListedBytes {
		return grains.Reject(fmt.Sprintf("the lists of an app may have at most %d keys and %d MiB; remove some",
			MaxListed, MaxListedBytes>>20))
	}
	s.Lists = slices.DeleteFunc(all, func(l *pb.ListedKeys) bool { return len(l.Keys) == 0 })
	t.Reply(reply)
	return nil
}

func mergeList(old *pb.ListedKeys, e *pb.ChangeLists, now int64, reply *pb.ListsChanged) *pb.ListedKeys {
	merged, i := &pb.ListedKeys{Name: old.Name}, 0
	add := func(key string, blocked bool, until int64) {
		if until == 0 || until > now {
			merged.Keys, merged.Blocked = append(merged.Keys, key), append(merged.Blocked, blocked)
			merged.Until = append(merged.Until, until)
		}
	}
	for _, key := range e.Keys {
		for ; i < len(old.Keys) && old.Keys[i] < key; i++ {
			add(old.Keys[i], old.Blocked[i], old.Until[i])
		}
		present := i < len(old.Keys) && old.Keys[i] == key
		listed := present && (old.Until[i] == 0 || old.Until[i] > now)
		if e.Remove && listed || !e.Remove && (!listed || old.Blocked[i] != e.Blocked || old.Until[i] != e.Until) {
			reply.Changed++
		}
		if present {
			i++
		}
		if !e.Remove {
			add(key, e.Blocked, e.Until)
		}
	}
	for ; i < len(old.Keys); i++ {
		add(old.Keys[i], old.Blocked[i], old.Until[i])
	}
	return merged
}
