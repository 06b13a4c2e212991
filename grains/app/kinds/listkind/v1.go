package listkind

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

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
	if err := checkListed(keys, bytes); err != nil {
		return err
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
