package erase

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// search yields the journaled events outside the erased grains, including retracted, rejected and dead-lettered ones.
// It takes the references of each wanted type. An event may have only the JSON that they read, and shares its page's
// memory. The equalities are hints.
func (s *survey) search(ctx context.Context, types map[string][]*plan.Reference, equalities []*scanv1.Equality,
) iter.Seq2[*eventlog.Event, error] {
	req := eventlog.Request(s.name, app.EventType)
	req.Project, req.Fields = true, []int32{wire.EventType, wire.EventJSON, wire.EventMark, wire.EventRedacted}
	req.ValueFields = []int32{wire.RoutingApplied}
	req.Columns = &scanv1.Columns{Equalities: equalities}
	for _, name := range slices.Sorted(maps.Keys(types)) {
		req.AppEvents = append(req.AppEvents, scan.AppEvents{App: s.name, Type: name})
		for _, r := range types[name] {
			req.Columns.Paths = append(req.Columns.Paths, columns.Paths(r.Paths())...)
		}
	}
	return func(yield func(*eventlog.Event, error) bool) {
		if len(types) == 0 {
			return
		}
		shards := &scan.Cluster{Catalog: s.Grains.Catalog, Router: s.Grains.Router, Now: s.Apps.Now}
		for page, err := range shards.Pages(ctx, req) {
			if err != nil {
				yield(nil, err)
				return
			}
			s.job.report(ctx, 0)
			for _, row := range page.Rows {
				event := eventlog.Journaled(row)
				if event != nil && !s.erased[event.Owner] && !yield(event, nil) {
					return
				}
			}
		}
	}
}

// searchKeys yields the events that have any of some keys of an entity, as clients write them.
func (s *survey) searchKeys(ctx context.Context, entity *plan.Entity, readers map[string][]*plan.Reference,
	keys ...string,
) iter.Seq2[*eventlog.Event, error] {
	isWanted := func(key string) bool { return slices.Contains(keys, key) }
	return func(yield func(*eventlog.Event, error) bool) {
		types, err := s.storedElsewhere(ctx, entity, readers)
		if err != nil {
			yield(nil, err)
			return
		}
		for event, err := range s.search(ctx, types, keyFilter(entity, types, keys)) {
			if err == nil && !slices.ContainsFunc(plan.ReadKeys(types[event.Type], event.Json), isWanted) {
				continue
			}
			if !yield(event, err) {
				return
			}
		}
	}
}

// storedElsewhere leaves out the types of events that have always been stored with their only key of an entity.
func (s *survey) storedElsewhere(ctx context.Context, entity *plan.Entity, readers map[string][]*plan.Reference,
) (map[string][]*plan.Reference, error) {
	types := maps.Clone(readers)
	for _, event := range s.app.Active.Events {
		owner, all := s.app.FirstOwner(event), readers[event.Name]
		hasRoles := slices.ContainsFunc(all, func(r *plan.Reference) bool { return r.Role != all[0].Role })
		if owner == nil || owner.Prefix != entity.Prefix || hasRoles {
			continue
		}
		stored, err := s.Locate.NewLocator(ctx, s.app, event)
		if err != nil {
			return nil, err
		}
		if stored.Owner {
			delete(types, event.Name)
		}
	}
	return types, nil
}

// keyFilter lets columnar copies skip the events without the first part of a single key. A computed key has no column.
func keyFilter(entity *plan.Entity, types map[string][]*plan.Reference, keys []string) []*scanv1.Equality {
	values, err := entity.KeyValues(keys[0])
	if err != nil || len(keys) > 1 {
		return nil
	}
	e := &scanv1.Equality{Text: fmt.Append(nil, values[0])}
	for _, name := range slices.Sorted(maps.Keys(types)) {
		for _, r := range types[name] {
			f := r.FirstField()
			if f.Value != "" || f.Type == appv1.Type_TYPE_BOOL {
				return nil
			}
			e.Paths = append(e.Paths, columns.Paths(spec.Paths(f))...)
			e.Integer = e.Integer || f.Type == appv1.Type_TYPE_INT
		}
	}
	return []*scanv1.Equality{e}
}

// findKey finds the events of other grains that have the key. Those of a person are erased whole, unless they also have
// another key of the entity, as a transfer does.
func (s *survey) findKey(ctx context.Context) error {
	for event, err := range s.searchKeys(ctx, s.entity, s.keyReaders, s.clientKey()) {
		if err != nil {
			return err
		}
		s.addRulesOf(event, s.keyReaders[event.Type], s.clientKey())
		switch {
		case s.isPerson && !s.namesOthers(event):
			s.note(event.RecordID)
		case !s.found[event.Owner][event.Seq]:
			s.response.Redacted[strings.Clone(event.Type)]++
		}
	}
	return s.findRedacted(ctx)
}

// namesOthers reports whether an event has another key of the entity, or has lost one.
func (s *survey) namesOthers(event *eventlog.Event) bool {
	isOther := func(key string) bool { return key != s.clientKey() }
	wasOther := func(k *pb.ErasedKey) bool { return k.Entity == s.scope.Erased.Entity && k.Hash != s.scope.Erased.Hash }
	return slices.ContainsFunc(plan.ReadKeys(s.keyReaders[event.Type], event.Json), isOther) ||
		slices.ContainsFunc(event.Redacted.GetKeys(), wasOther)
}

// hasLostKey reports whether an earlier deletion has removed the key from an event.
func (s *survey) hasLostKey(event *eventlog.Event) bool {
	return slices.ContainsFunc(event.Redacted.GetKeys(), func(k *pb.ErasedKey) bool { return k.Hash == s.hash })
}

// findRedacted notes the events from which an earlier deletion has removed a person's key.
func (s *survey) findRedacted(ctx context.Context) error {
	deleted := &pb.Deleted{}
	err := s.Grains.Get(ctx, app.DeletionRef(s.key).String(), deleted)
	if err != nil || !s.isPerson || deleted.Time == 0 {
		return err
	}
	lost := s.newSearch(app.EntityKind)
	lost.Needles = [][]byte{scrub.LostNeedle(s.scope.Erased.Hash)}
	return s.eachRecord(ctx, lost, func(whole []entry.Placed) error {
		event := eventlog.JournaledRecord(&actors.HistoryRecord{Index: whole[0].Index, Record: whole[0].Record})
		if event != nil && s.hasLostKey(event) && !s.namesOthers(event) {
			s.note(event.RecordID)
		}
		return nil
	})
}
