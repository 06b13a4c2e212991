package registry

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry/capability"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxParts bounds the parts of a backfill.
const maxParts = 256

// Apply journals a file from [Registry.Parse] or [Registry.Earlier]. It returns once every node uses it.
func (r *Registry) Apply(ctx context.Context, f *File, dryRun bool, author string) (*appv1.ApplyAppResponse, error) {
	parsed := f.Spec
	a, err := r.Read(ctx, parsed.App)
	if err == nil {
		err = r.checkRoom(ctx, a)
	}
	if err != nil {
		return nil, err
	}
	err = capability.CheckFile(r.Grains.Catalog, parsed)
	if err != nil {
		return nil, err
	}
	e := applyEvent(a.State, f)
	e.Author, e.AuthorName, e.Bounds = author, f.AuthorName, r.partBounds()
	e.Retrains, err = r.retrains(a, e)
	if err != nil {
		return nil, err
	}
	res, err := r.review(ctx, a, f, e)
	if err != nil || dryRun {
		return res, err
	}
	if f.Unconfirmed {
		if res.Risky {
			return nil, errUnconfirmed(res)
		}
		e.ExpectedVersion = new(registrykind.Newest(a.State).GetNumber()) // it may harm another version
	}
	expires := func(e *appv1.EntitySpec) bool { return e.TtlMicros != 0 }
	actorExpires := func(a *appv1.ActorSpec) bool { return a.TtlMicros != 0 }
	if r.StartClock != nil &&
		(slices.ContainsFunc(parsed.Entities, expires) || slices.ContainsFunc(parsed.Actors, actorExpires)) {
		if err := r.StartClock(ctx); err != nil {
			return nil, err
		}
	}
	if e.Models, err = r.storeModels(ctx, a, f); err != nil {
		return nil, err
	}
	if !res.Unchanged {
		journaled := &appv1.ApplyAppResponse{}
		if err := r.Grains.Ask(ctx, app.RegistryGrain(res.App), e, journaled); err != nil {
			if answer.Of(err).Reason != answer.Rejected {
				return nil, err
			} else if a, unread := r.Read(ctx, res.App); unread == nil { // another apply may have come first
				err = cmp.Or(checkVersion(a, e), err)
			}
			return nil, err
		}
		res.Version, res.Backfill, res.Unchanged = journaled.Version, journaled.Backfill, journaled.Unchanged
	}
	if a.App == nil { // lists and SQL find an app through the index; if that fails, they do so later
		_ = r.Grains.Poll(ctx, func() (bool, error) {
			index, err := r.Index(ctx)
			return spec.Find(index, res.App) != nil, err
		})
	}
	_, err = r.Settled(ctx, res.App)
	if err != nil {
		return nil, err
	}
	return res, r.ConfirmCopies(ctx, grains.Ref{Kind: app.RegistryKind, Key: res.App})
}

// applyEvent returns the event that applies a file.
func applyEvent(state *pb.App, f *File) *pb.Apply {
	newest := registrykind.Newest(state)
	e := &pb.Apply{Source: f.Source, Message: f.Message, ExpectedVersion: f.Replaces, SeparateKeys: true, DateTables: true,
		Restores: f.Restores, KeepTimers: len(newest.GetTimers()) > 0,
		FixScripts: registrykind.FixesScripts(state, f.Source, f.Spec)}
	e.Spec = plan.WithLineage(state, f.Spec)
	e.Owners = plan.NextOwners(state, e.Spec)
	e.Spec = plan.WithLabelPaths(state, e.Spec)
	e.Spec = plan.WithExperiments(state, e.Spec)
	e.Spec = plan.WithAllocations(state, e.Spec)
	if plan.HasHoldout(f.Spec) && newest.GetSalt() == nil {
		e.Salt = []byte(cmp.Or(f.Salt, rand.Text()))
	}
	return e
}

// retrains reports whether the models must be trained for a version before it becomes active.
func (r *Registry) retrains(a *App, e *pb.Apply) (bool, error) {
	if a.App == nil {
		return false, nil
	}
	_, resolved := registrykind.Outcome(a.State, e, r.Now().UnixMicro())
	next, err := plan.Compile(resolved.Version)
	if err != nil {
		return false, err
	}
	return len(plan.Retrainings(a.Active, next)) > 0, nil
}

// OrderedSeries returns the type of event for each series of a backfill whose features depend on the order of ties.
func OrderedSeries(v *plan.Version, since int64) map[uint32]string {
	ordered := map[uint32]string{}
	for _, series := range v.Series {
		for _, name := range series.Features {
			f := spec.Find(spec.SampledFeatures(v.Entity(series.Entity).EntitySpec), name)
			picks := f.Aggregate == appv1.Aggregate_AGGREGATE_FIRST || f.Aggregate == appv1.Aggregate_AGGREGATE_LAST
			if picks && series.Since == since {
				ordered[series.Shape.Id] = f.Event
			}
		}
	}
	return ordered
}

func checkVersion(a *App, e *pb.Apply) error {
	if conflict := registrykind.Conflict(a.State, e); conflict != "" {
		return &answer.Refusal{Code: codes.FailedPrecondition, Reason: VersionConflict, Message: conflict}
	}
	return nil
}

func (r *Registry) checkRoom(ctx context.Context, a *App) error {
	if a.State.Deleting {
		return &answer.Refusal{Code: codes.FailedPrecondition, Reason: AppDeleting,
			Message: "the entities of the deleted app are still being removed; apply again when granary app ls omits it"}
	} else if a.App != nil {
		return nil
	}
	apps, err := r.Index(ctx)
	if len(apps) >= MaxApps {
		return &answer.Refusal{Code: codes.FailedPrecondition, Reason: TooManyApps,
			Message: fmt.Sprintf("a cluster may have at most %d apps; delete one first", MaxApps)}
	}
	return err
}

// partBounds divides the grain hashes at the boundaries of shards.
func (r *Registry) partBounds() (bounds []uint64) {
	table := r.Grains.Table()
	firsts := make([]uint64, table.Len())
	for i := range firsts {
		firsts[i], _ = table.Range(uint64(i + 1))
	}
	slices.Sort(firsts)
	for chunk := range slices.Chunk(firsts, (len(firsts)+maxParts-1)/maxParts) {
		bounds = append(bounds, chunk[0])
	}
	return bounds
}

// Settled returns the state of an app, which need not exist, once no node serves from an earlier one.
func (r *Registry) Settled(ctx context.Context, name string) (*App, error) {
	a, err := r.Read(ctx, name)
	if err != nil {
		return nil, err
	}
	const commitTime = 100 * time.Millisecond // a change is stamped before it commits
	if wait := time.UnixMicro(a.State.Changed).Add(app.MaxAge + commitTime).Sub(r.Now()); wait > 0 {
		r.Grains.Clock.Wait(ctx, nil, min(wait, app.MaxAge))
	}
	if ctx.Err() != nil {
		return nil, answer.Routing(context.Cause(ctx))
	}
	return a, nil
}

// Delete starts the deletion of an app, and returns once no node takes its events.
func (r *Registry) Delete(ctx context.Context, name string) error {
	a, err := r.Read(ctx, name)
	if err == nil && !a.State.Deleting {
		if _, err = existing(name, a, nil); err == nil {
			err = r.Grains.Ask(ctx, app.RegistryGrain(name), &pb.Remove{}, nil)
		}
	}
	if err == nil {
		_, err = r.Settled(ctx, name)
	}
	return err
}

// Status describes an app, except for the progress of its backfill.
func (r *Registry) Status(name string, a *App) *appv1.App {
	status := &appv1.App{Name: name, Deleting: a.State.Deleting}
	if a.App == nil {
		return status
	}
	status.Active, status.Owners = describe(a.State, a.State.Active), a.Active.Owners
	if len(a.Active.Actors) > 0 {
		status.ScriptsVersion = cmp.Or(a.Active.ScriptsFrom, a.Active.Number)
	}
	status.NotRebuilt = registrykind.NotRebuilt(a.State)
	status.CreateTime = timestamppb.New(time.UnixMicro(a.State.Created))
	for _, applied := range a.State.History {
		status.History = append(status.History, summarize(applied))
	}
	for _, e := range a.Active.Entities {
		for i, q := range e.Queries {
			switch name := e.Name + "." + e.Features[i].Name; {
			case q.SkippedBefore == plan.CatchingUp:
				status.CatchingUp = append(status.CatchingUp, name)
			case plan.MissesHistory(q, r.Now().UnixMicro()):
				status.Incomplete = append(status.Incomplete, name)
			}
		}
	}
	if a.Pending == nil {
		return status
	}
	since := a.State.Backfill.Since
	status.Pending = describe(a.State, a.State.Pending)
	status.Backfill = &appv1.Backfill{StartTime: timestamppb.New(time.UnixMicro(since))}
	for _, label := range a.Pending.Labels {
		if label.Since == since {
			status.Backfill.Features = append(status.Backfill.Features, label.Name)
		}
	}
	for _, series := range a.Pending.Series {
		for i := 0; series.Since == since && i < len(series.Features); i++ {
			if name := series.Features[i]; name == spec.DeclaredName(name) {
				status.Backfill.Features = append(status.Backfill.Features, series.Entity+"."+name)
			}
		}
	}
	return status
}

func summarize(a *pb.Applied) *appv1.AppVersion {
	return &appv1.AppVersion{Number: a.GetNumber(), ApplyTime: timestamppb.New(time.UnixMicro(a.GetTime())),
		Author: a.GetAuthor(), AuthorName: a.GetAuthorName(), Message: a.GetMessage(), Restores: restoredBy(a)}
}

// AppliedOf returns the entry of a version in an app's history, or nil.
func AppliedOf(state *pb.App, number uint32) *pb.Applied {
	if i := slices.IndexFunc(state.History, func(a *pb.Applied) bool { return a.Number == number }); i >= 0 {
		return state.History[i]
	}
	return nil
}

func describe(state *pb.App, v *pb.Version) *appv1.AppVersion {
	version := summarize(cmp.Or(AppliedOf(state, v.Number), &pb.Applied{Number: v.Number, Time: v.Applied}))
	version.Source, version.Spec = v.Source, v.Spec
	return version
}

// Version returns a version from an app's history.
func (r *Registry) Version(ctx context.Context, name string, number uint32) (*appv1.AppVersion, error) {
	a, err := r.LoadFresh(ctx, name)
	if err != nil {
		return nil, err
	}
	applied := AppliedOf(a.State, number)
	if applied == nil {
		return nil, answer.InvalidCode(codes.NotFound, UnknownVersion, "version", "%s has the versions %d to %d, not %d",
			name, a.State.History[0].Number, a.Newest().Number, number)
	}
	e, err := r.readApply(ctx, name, applied)
	version := summarize(applied)
	version.Source, version.Spec = e.Source, e.Spec
	return version, err
}

func (r *Registry) readApply(ctx context.Context, name string, applied *pb.Applied) (*pb.Apply, error) {
	records, err := r.Grains.History(ctx, app.RegistryKind, name, applied.Seq, applied.Seq)
	e := &pb.Apply{}
	if err == nil {
		err = e.UnmarshalVT(records[0].Payload)
	}
	return e, err
}

// PredatesLineage reports whether an app may have been created before the versions of release 0.6.0 were active.
func (r *Registry) PredatesLineage(ctx context.Context, a *App) bool {
	first := a.State.History[0]
	e, err := r.readApply(ctx, a.Active.Spec.App, first)
	return err != nil || first.Number > 1 || len(e.Owners) == 0
}

// EventAt returns a type of event as a version declares it, which has the names of that version's features. If the app
// no longer lists the version, the active one stands in.
func (r *Registry) EventAt(ctx context.Context, name, event string, number uint32) (*plan.Event, error) {
	a, err := r.LoadFresh(ctx, name)
	if err != nil {
		return nil, err
	}
	version := a.Active
	if number != version.Number && AppliedOf(a.State, number) != nil {
		earlier, err := r.Version(ctx, name, number)
		if err != nil {
			return nil, err
		}
		draft, err := plan.Draft(earlier.Spec)
		if err != nil {
			return nil, err
		}
		version = draft.Active
	}
	return cmp.Or(version.Event(event), &plan.Event{EventSpec: &appv1.EventSpec{Name: event}}), nil
}
