// Package registrykind has the kinds that keep the versions of each app, and the list of all apps.
//
// A version that needs a backfill stays pending until every part of that backfill has reported. Each change increments
// the app's revision, configures its trainers and updates the list.
package registrykind

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// MaxHistory is how many versions an app lists.
const MaxHistory = 256

// Kind has the versions of one app. The versions share their handlers, which act on a new field or event only if it is
// present.
var Kind = grains.Kind[*pb.App]{
	Name: app.RegistryKind, Version: 5, Doc: "The versions of an app.",
	Handlers: registryHandlers,
	Earlier: []grains.Logic[*pb.App]{
		{Version: 1, Handlers: registryHandlers}, {Version: 2, Handlers: registryHandlers},
		{Version: 3, Handlers: registryHandlers}, {Version: 4, Handlers: registryHandlers},
	},
}

var registryHandlers = grains.Handlers[*pb.App]{
	grains.On(apply), grains.On(partFilled), grains.On(reportHot), grains.On(remove), grains.On(removed),
	grains.On(noteSupplied), grains.On(startStage), grains.On(listCleared),
}

// Newest returns an app's pending version, or else its active one, or nil.
func Newest(s *pb.App) *pb.Version { return cmp.Or(s.Pending, s.Active) }

// Outcome returns what applying a file at a journal time does, without its changes and warnings.
func Outcome(s *pb.App, e *pb.Apply, now int64) (*appv1.ApplyAppResponse, plan.Resolution) {
	if e.Rebuild != nil {
		res := &appv1.ApplyAppResponse{App: e.Spec.App, Version: Newest(s).GetNumber() + 1, Backfill: true}
		return res, resolveRebuild(s, e, now)
	}
	applied := e.Spec
	if e.SeparateKeys {
		applied = plan.WithGenerations(s, applied)
	}
	r := plan.Resolve(s, applied, now)
	if len(e.Owners) > 0 {
		r.Version.Owners = e.Owners
	}
	if e.Retrains && r.Since == 0 {
		r.Since = r.Version.Applied
	}
	res := &appv1.ApplyAppResponse{App: e.Spec.App, Version: Newest(s).GetNumber() + 1, Backfill: r.Since != 0}
	if newest := Newest(s); newest != nil && newest.Source == e.Source && proto.Equal(newest.Spec, applied) {
		res.Version, res.Unchanged = newest.Number, true
	}
	return res, r
}

// Conflict explains that an app is not at the version that an apply expects, or returns "".
func Conflict(s *pb.App, e *pb.Apply) string {
	switch newest := Newest(s).GetNumber(); {
	case e.ExpectedVersion == nil || *e.ExpectedVersion == newest:
		return ""
	case newest == 0:
		return fmt.Sprintf("the app %s does not exist, so it is not at version %d", e.Spec.App, *e.ExpectedVersion)
	case *e.ExpectedVersion == 0:
		return fmt.Sprintf("the app %s already exists; choose another name", e.Spec.App)
	default:
		return fmt.Sprintf("the app %s is at version %d, not %d; review that version and apply again",
			e.Spec.App, newest, *e.ExpectedVersion)
	}
}

func apply(t *grains.Turn, s *pb.App, e *pb.Apply) error {
	if s.Deleting {
		return grains.Reject("the app is still being deleted")
	}
	res, r := Outcome(s, e, t.Now().UnixMicro())
	if conflict := Conflict(s, e); conflict != "" && !res.Unchanged {
		return grains.Reject(conflict)
	}
	if t.Reply(res); res.Unchanged {
		return nil
	}
	if e.SeparateKeys {
		s.Generations = plan.Generations(s)
	}
	if e.DateTables && s.TableDates == nil {
		s.TableDates = &pb.TableDates{}
	}
	s.KeepsTimers = s.KeepsTimers || e.KeepTimers
	v := r.Version
	v.Number, v.Source, v.Salt = res.Version, e.Source, proto.CloneOf(Newest(s).GetSalt())
	if v.Salt == nil && len(e.Salt) > 0 {
		v.Salt = &pb.Salt{Secret: e.Salt, FirstVersion: v.Number}
	}
	s.Created = cmp.Or(s.Created, v.Applied)
	if len(v.Series) > 0 {
		s.LastSeries = max(s.LastSeries, v.Series[len(v.Series)-1].Shape.Id)
	}
	if e.FixScripts && FixesScripts(s, e.Source, v.Spec) {
		s.Active.Spec.Actors, s.Active.ScriptsFrom = proto.CloneOf(v.Spec).Actors, v.Number
	}
	s.History = append(s.History[max(0, len(s.History)-MaxHistory+1):],
		&pb.Applied{Number: v.Number, Time: v.Applied, Seq: t.Seq(), Author: e.Author, AuthorName: e.AuthorName,
			Message: e.Message, Restores: e.Restores})
	for _, event := range v.Spec.Events {
		if len(s.EventTypes) < plan.MaxEventTypes && !slices.Contains(s.EventTypes, event.Name) {
			s.EventTypes = append(s.EventTypes, event.Name)
		}
	}
	s.HasCases = s.HasCases || len(v.Spec.Labels)+len(v.Spec.Decide)+len(v.Spec.Rank) > 0
	s.HasAliases = s.HasAliases || len(v.AliasSchemes) > 0
	switch r.Since {
	case 0:
		activate(s, v, t.Now().UnixMicro())
		setBackfill(t, s, nil)
	case s.Backfill.GetSince():
		s.Pending = v
	default:
		s.Pending = v
		setBackfill(t, s, &pb.Backfill{Since: r.Since, Bounds: e.Bounds, Done: make([]bool, len(e.Bounds)),
			Rebuild: e.Rebuild})
	}
	if e.Rebuild.GetRecovered() {
		s.Revision += lostRevisions
	}
	return changed(t, s)
}

// partFilled activates the pending version with the last part.
func partFilled(t *grains.Turn, s *pb.App, e *pb.PartFilled) error {
	b := s.Backfill
	if b.GetSince() != e.Since || int(e.Part) >= len(b.GetDone()) {
		return nil // its backfill was canceled
	}
	b.Done[e.Part], b.ExpiredBefore = true, max(b.ExpiredBefore, e.ExpiredBefore)
	noteCutoffs(s, e.Cutoffs)
	if slices.Contains(b.Done, false) {
		return nil
	}
	noteIncomplete(t, s)
	if b.Rebuild != nil {
		finishRebuild(s, t.Now().UnixMicro())
	}
	s.Pending.LineGaps = plan.LineGaps(s, s.Pending.Spec, t.Now().UnixMicro())
	activate(s, s.Pending, t.Now().UnixMicro())
	setBackfill(t, s, nil)
	return changed(t, s)
}

// noteIncomplete records in the new series which events their backfill has missed.
func noteIncomplete(t *grains.Turn, s *pb.App) {
	for _, series := range s.Pending.Series {
		if series.Since == s.Backfill.Since {
			series.IncompleteBefore = incompleteBefore(t, s, series)
		}
	}
}

func startStage(t *grains.Turn, s *pb.App, e *pb.StartStage) error {
	b := s.Backfill
	if b == nil || b.Since != e.Since || e.Stage <= b.Stage {
		return nil
	}
	b.Stage, b.ExpiredBefore = e.Stage, max(b.ExpiredBefore, e.ExpiredBefore)
	noteIncomplete(t, s) // decisions now read the new series
	return changed(t, s)
}

func listCleared(_ *grains.Turn, s *pb.App, e *pb.ListCleared) error {
	if b := s.Backfill; b != nil && !slices.Contains(b.ClearedLists, e.List) {
		b.ClearedLists = append(b.ClearedLists, e.List)
	}
	return nil
}

func remove(t *grains.Turn, s *pb.App, _ *pb.Remove) error {
	if s.Active == nil {
		return nil
	}
	*s = pb.App{Revision: s.Revision, LastSeries: s.LastSeries, Changed: s.Changed, Deletions: s.Deletions + 1,
		Deleting: true}
	return changed(t, s)
}

func removed(t *grains.Turn, s *pb.App, e *pb.Removed) error {
	if !s.Deleting || e.Revision != s.Revision {
		return nil
	}
	s.Deleting = false
	return changed(t, s)
}

func changed(t *grains.Turn, s *pb.App) error {
	s.Revised = t.Now().UnixMicro()
	s.Revision, s.Changed = s.Revision+1, max(s.Changed+1, s.Revised)
	versions := &pb.App{Active: s.Active, Pending: s.Pending, Revision: s.Revision, LastSeries: s.LastSeries}
	data, err := versions.MarshalVT()
	s.Digest = xxhash.Sum64(data)
	configureTrainers(t, s)
	busy := s.Pending != nil || s.Deleting || len(Unsupplied(s.Active)) > 0
	t.Send(app.IndexGrain, &pb.Listing{Name: t.Key(), Revision: s.Revision, Busy: busy,
		Gone: s.Active == nil && !s.Deleting, Deleting: s.Deleting, Ttl: shortestTTL(s)})
	return err
}

// Index lists all apps.
var Index = grains.Kind[*pb.Index]{
	Name: app.IndexKind, Version: 1, Doc: "The list of apps.", Handlers: grains.Handlers[*pb.Index]{grains.On(list)},
}

func list(_ *grains.Turn, s *pb.Index, e *pb.Listing) error {
	i, found := slices.BinarySearchFunc(s.Apps, e.Name, func(l *pb.Listing, name string) int {
		return strings.Compare(l.Name, name)
	})
	if found {
		s.Apps = slices.Delete(s.Apps, i, i+1)
	}
	if !e.Gone {
		s.Apps = slices.Insert(s.Apps, i, e)
	}
	return nil
}

// configureTrainers configures the labels of the pending version only where the active one lacks them.
func configureTrainers(t *grains.Turn, s *pb.App) {
	configured := map[uint32]bool{}
	for _, v := range []*pb.Version{s.Active, s.Pending} {
		for i, l := range v.GetLabels() {
			if !configured[l.Id] && !v.Spec.Labels[i].Fact {
				configured[l.Id] = true
				t.Send(app.LearnerKind+"/"+plan.LabelKey(t.Key(), l.Id), plan.Training(v.Spec, v.Spec.Labels[i]))
			}
		}
	}
}
