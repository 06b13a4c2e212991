package lists

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A write that names what its caller has seen is checked twice. The service reads the list, and refuses a difference
// with a description. The grain then writes only if the list is still as the service has read it; otherwise the
// service reads it again.

// conflictPause keeps a call from spinning while its clock and the journal's disagree on whether an entry has ended.
const conflictPause = 50 * time.Millisecond

// Author is who changes a list.
type Author struct{ Principal, Name string }

type authorKey struct{}

// WithAuthor returns a context whose changes to lists are recorded as those of an author.
func WithAuthor(ctx context.Context, a Author) context.Context {
	return context.WithValue(ctx, authorKey{}, a)
}

func newWrite(ctx context.Context) *pb.ListWrite {
	a, _ := ctx.Value(authorKey{}).(Author)
	return &pb.ListWrite{Author: a.Principal, AuthorName: a.Name}
}

// changedSince refuses a write with the present state, and with the last write if that is certain to have caused it.
func changedSince(present string, last *pb.ListWrite, certain bool) *answer.Refusal {
	r := &answer.Refusal{Code: codes.FailedPrecondition, Reason: ListChanged}
	if certain {
		at := formatMicros(last.Time)
		r = r.With("change_time", at)
		present += " since " + at
	}
	if certain && last.Author != "" {
		r = r.With("author", last.Author).With("author_name", cmp.Or(last.AuthorName, last.Author))
		present += ", after a change by " + last.Author
	}
	r.Message = present + "; the request has seen another state, so read the list again before you repeat it"
	return r
}

func formatMicros(micros int64) string { return time.UnixMicro(micros).UTC().Format(time.RFC3339Nano) }

// changeIfSeen sends a change to the built-in lists, unless a key is not as the request has seen it.
func (s *Service) changeIfSeen(ctx context.Context, req *appv1.ChangeListsRequest, change *pb.ChangeLists,
) (*pb.ListsChanged, error) {
	change.Write = newWrite(ctx)
	for {
		reply := &pb.ListsChanged{}
		if req.Seen != nil {
			repeated, err := s.expectEntries(ctx, req, change)
			if repeated || err != nil {
				return reply, err
			}
		}
		err := s.askLists(ctx, req.App, "keys", change, reply)
		if err != nil || !reply.Conflict {
			return reply, err
		}
		err = s.pause(ctx, conflictPause)
		if err != nil {
			return nil, err
		}
	}
}

// expectEntries adds the present entries to a change. It reports whether an earlier attempt of the request has set
// them. Their values cannot show that, because each attempt computes another end from the duration.
func (s *Service) expectEntries(ctx context.Context, req *appv1.ChangeListsRequest, change *pb.ChangeLists,
) (repeated bool, _ error) {
	state, err := s.readLists(ctx, req.App)
	if err != nil {
		return false, err
	}
	encoded, err := req.MarshalVT()
	if err != nil {
		return false, err
	}
	change.Write.Request, change.Expected = uint32(xxhash.Sum64(append(encoded, change.Write.Author...))), nil
	now := s.apps.Now().UnixMicro()
	lists, seen := table.BuiltInAt(state, now).Canonical(), seenAt(req.Seen, now)
	requested := &pb.ExpectedEntry{Listed: !change.Remove, Blocked: change.Blocked, Until: change.Until}
	for _, key := range change.Keys {
		entry := listkind.EntryOf(lists, change.Name, key)
		change.Expected = append(change.Expected, entry)
		if sameEntry(entry, seen) || sameEntry(entry, requested) {
			continue
		}
		last, certain := listkind.LastEntryWrite(state, change.Name, key)
		if last.GetRequest() != change.Write.Request {
			return false, entryChanged(req.Name, entry, last, certain)
		}
		repeated = true
	}
	return repeated, nil
}

// seenAt returns what has become of an entry if nobody has changed it.
func seenAt(seen *appv1.SeenEntry, now int64) *pb.ExpectedEntry {
	entry := &pb.ExpectedEntry{Listed: seen.Listed || seen.Blocked, Blocked: seen.Blocked}
	if seen.ExpireTime == nil {
		return entry
	}
	entry.Until = seen.ExpireTime.AsTime().UnixMicro()
	if entry.Until <= now {
		return &pb.ExpectedEntry{}
	}
	return entry
}

func sameEntry(a, b *pb.ExpectedEntry) bool {
	return a.Listed == b.Listed && a.Blocked == b.Blocked && a.Until == b.Until
}

func entryChanged(name string, entry *pb.ExpectedEntry, last *pb.ListWrite, certain bool) error {
	state := "unlisted"
	switch {
	case entry.Blocked:
		state = "blocked"
	case entry.Listed:
		state = "allowed"
	}
	present := fmt.Sprintf("%s %q is %s", name, excerpt.Of(entry.Key), state)
	if entry.Until == 0 {
		return changedSince(present, last, certain).With("entry", state)
	}
	until := formatMicros(entry.Until)
	return changedSince(present+" (until "+until+")", last, certain).With("entry", state).With("expire_time", until)
}

// checkSeen returns the present rows of the keys that an edit has seen. Each must be as it was seen, or as it is
// among the sorted rows of the edit.
func (l *namedList) checkSeen(t table.Table, seen []*appv1.ListRow, edited []table.Row) (rows []table.Row, _ error) {
	requested := table.Pack(edited)
	for i, was := range seen {
		key, err := table.ParseKey(l.Stored, was.GetKey())
		if err != nil {
			return nil, answer.Invalid(InvalidList, fmt.Sprintf("seen[%d]", i), "%v", err)
		}
		row, json := t.Row(key), ""
		if row.Values != "" {
			json = l.Format(row).Json
		}
		if json != was.Json && row != requested.Get(key) {
			name := table.FormatKey(key)
			last, certain := listkind.LastWrite(l.all, l.Declared.Name, key)
			present := fmt.Sprintf("the row of %q is %s", excerpt.Of(name), excerpt.Of(cmp.Or(json, "absent")))
			return nil, changedSince(present, last, certain).With("key", name)
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// isAt reports whether the list has a revision, or none is given.
func (l *namedList) isAt(revision string) bool {
	return revision == "" || revision == table.Revision(l.state)
}

// refuseOtherRows ends a replacement that has seen another revision. It is a retry if the list has its sorted rows.
func (s *Service) refuseOtherRows(ctx context.Context, l *namedList, format *appv1.ListSpec, rows []table.Row) error {
	t, err := s.loadTable(ctx, l.state)
	if err != nil {
		return err
	}
	if proto.Equal(l.Stored, format) && slices.Equal(slices.Collect(t.After("")), rows) {
		return nil
	}
	last, certain := listkind.LastWrite(l.all, l.Declared.Name, "")
	revision, size := table.Revision(l.state), fmt.Sprint(l.state.GetRows())
	present := fmt.Sprintf("%s has the revision %s and the size %s", l.Declared.Name, revision, size)
	return changedSince(present, last, certain).With("revision", revision).With("size", size)
}
