package listkind

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The handlers of this file write only if a list is as its sender has read it, and record who has changed it.

// Limits of the recorded writes, which every node copies with the lists.
const keptWrites, keptKeys = 64, 16

func changeExpected(t *grains.Turn, s *pb.Lists, e *pb.ChangeLists) error {
	before := table.BuiltInAt(s, t.Now().UnixMicro()).Canonical()
	for _, expected := range e.Expected {
		if !proto.Equal(EntryOf(before, e.Name, expected.Key), expected) {
			t.Reply(&pb.ListsChanged{Conflict: true})
			return nil
		}
	}
	changed, err := changeEntries(t, s, before, e)
	if err != nil || changed == 0 {
		return err
	}
	write := record(t, s, e.Write, spec.BlockList)
	if len(e.Keys) <= keptKeys {
		for _, key := range e.Keys {
			write.Keys = append(write.Keys, hashKey(entryKey(e.Name, key)))
		}
	}
	return nil
}

func editExpected(t *grains.Turn, s *pb.Lists, e *pb.EditList) error {
	before := table.Table{List: table.Named(s, e.Spec.Name)}
	if !before.Holds(e.Expected) {
		t.Reply(&pb.ListWritten{Conflict: true})
		return nil
	}
	err := editList(t, s, e)
	if err != nil || table.Revision(table.Named(s, e.Spec.Name)) == table.Revision(before.List) {
		return err
	}
	write := record(t, s, e.Write, e.Spec.Name)
	if len(e.Edits) <= keptKeys {
		for _, edit := range e.Edits {
			write.Keys = append(write.Keys, hashKey(edit.Key))
		}
	}
	return nil
}

func installExpected(t *grains.Turn, s *pb.Lists, e *pb.InstallList) error {
	name, compacts := e.List.Spec.Name, e.List.Generation != 0
	before := table.Revision(table.Named(s, name))
	if e.ExpectedRevision != "" && e.ExpectedRevision != before {
		releaseLater(t, e.List.Parts)
		t.Reply(&pb.ListWritten{Conflict: true})
		return nil
	}
	err := installList(t, s, e)
	if err != nil || compacts || table.Revision(table.Named(s, name)) == before {
		return err
	}
	record(t, s, e.Write, name).Replaced = true
	return nil
}

// record adds a write without keys to the state, and returns it.
func record(t *grains.Turn, s *pb.Lists, from *pb.ListWrite, list string) *pb.ListWrite {
	write := &pb.ListWrite{Author: from.GetAuthor(), AuthorName: from.GetAuthorName(), Request: from.GetRequest(),
		Time: t.Now().UnixMicro(), List: list}
	s.Writes = append(s.Writes[max(0, len(s.Writes)+1-keptWrites):], write)
	return write
}

func hashKey(key string) uint32 { return uint32(xxhash.Sum64String(key)) }

func entryKey(scope, key string) string { return scope + "/" + table.CanonicalKey(key) }

// EntryOf returns what the built-in lists have for a key.
func EntryOf(lists table.BuiltIn, scope, key string) *pb.ExpectedEntry {
	entry, listed := lists.Get(scope, table.CanonicalKey(key))
	return &pb.ExpectedEntry{Key: key, Listed: listed, Blocked: entry.Blocked, Until: entry.Until}
}

// LastWrite returns the latest recorded write, if any, that may have changed the row of a stored key, and whether it
// is known to have set that row. An empty key stands for any row.
func LastWrite(s *pb.Lists, list, key string) (_ *pb.ListWrite, certain bool) {
	for _, write := range slices.Backward(s.GetWrites()) {
		certain = key == "" || write.Replaced || slices.Contains(write.Keys, hashKey(key))
		if write.List == list && (certain || len(write.Keys) == 0) {
			return write, certain
		}
	}
	return nil, false
}

// LastEntryWrite is [LastWrite] for a key of the built-in lists.
func LastEntryWrite(s *pb.Lists, scope, key string) (_ *pb.ListWrite, certain bool) {
	return LastWrite(s, spec.BlockList, entryKey(scope, key))
}
