package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// While a version is pending, decisions also journal the new values that its series take. The series then lack no event
// at the activation, and a limit holds through it. A value must wait until the backfill has completed its inputs:
//
//   - Stage 0 has the values of fields, and of the active version's features and lists.
//   - Stage 1 adds those of new lists and new features.
//   - Each later stage adds those of features of the previous stage's values.

// never is the stage of a value that the active version cannot journal, because it does not decide on an event.
const never = 1 << 10

// anticipate selects the values up to a stage.
func (a *App) anticipate(reached uint32) {
	if reached > 0 {
		a.DecisionLists = &appv1.Spec{App: a.Active.Spec.App, Lists: slices.Clone(a.Active.Spec.Lists)}
		for _, list := range a.Pending.Spec.Lists {
			if spec.Index(a.Active.Spec.Lists, list.Name) < 0 {
				a.DecisionLists.Lists = append(a.DecisionLists.Lists, list)
			}
		}
	}
	for _, e := range a.Pending.Events {
		for _, series := range e.Aggregated {
			stage := a.stageOf(e, series.Column)
			if stage >= never || a.Journals(e, series.Column) {
				continue
			}
			a.LastStage = max(a.LastStage, stage)
			if stage <= reached && !slices.Contains(e.anticipated, series.Column) {
				e.anticipated = append(e.anticipated, series.Column)
			}
		}
		for _, t := range e.Targets {
			isUnread := func(column int) bool { return t.hasColumn(column) && !a.Journals(e, column) }
			if slices.ContainsFunc(e.anticipated, func(column int) bool { return e.DependsOn(column, isUnread) }) {
				e.Unread = append(e.Unread, t)
			}
		}
	}
}

func (t *Target) hasColumn(column int) bool {
	return column >= t.FirstColumn && column < t.FirstColumn+len(t.Queries)
}

// FeatureAt returns the feature of a column, or nil.
func (e *Event) FeatureAt(column int) *appv1.Feature {
	for _, t := range e.Targets {
		if t.hasColumn(column) {
			return t.Features[column-t.FirstColumn]
		}
	}
	return nil
}

// Journals reports whether the active version's own decisions have a column of a pending event.
func (a *App) Journals(e *Event, column int) bool {
	return a.Decides(e.Name) && a.Active.Event(e.Name).ColumnByID(e.Columns[column].ID) >= 0
}

func (a *App) stageOf(e *Event, column int) (stage uint32) {
	switch {
	case !a.Decides(e.Name):
		return never
	case a.Journals(e, column):
		return 0
	case e.isFeature(column):
		return 1 + a.stageOfSamples(e.FeatureAt(column))
	}
	for _, list := range e.listsOf(column) {
		if isNewList(a.Active.Spec, e.file.Lists[list]) {
			stage = 1
		}
	}
	for _, input := range e.Inputs(column) {
		stage = max(stage, a.stageOf(e, input))
	}
	return stage
}

// stageOfSamples returns the stage of the value that a feature aggregates, or 0 if it takes none.
func (a *App) stageOfSamples(f *appv1.Feature) uint32 {
	if !f.Decided || f.Score {
		return 0
	}
	source := a.Pending.Event(f.Event)
	return a.stageOf(source, spec.Index(source.Columns, f.Field.Name))
}

// Anticipated returns a type of event of the pending version if decisions journal some of its values, or else nil.
func (a *App) Anticipated(event string) *Event {
	e := a.Pending.Event(event)
	if e == nil || len(e.anticipated) == 0 {
		return nil
	}
	return e
}

// AppendAnticipated adds those values to a decision's. The row has the fields, and the features of [Event.Unread].
func (e *Event) AppendAnticipated(values []byte, row Row, precisions []aggregate.Precision, lists *Lists) []byte {
	e.SetJournaled(row, precisions, values)
	e.DeriveWith(row, precisions, lists.Fresh())
	for _, i := range e.anticipated {
		unsampled := Column{ID: e.Columns[i].ID}
		values = unsampled.appendValue(values, row[i], precisions[i])
	}
	return values
}
