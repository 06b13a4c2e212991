package grain

import (
	"cmp"
	"context"
	"fmt"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/importer"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// matchLabels refuses a file whose labels all name no event. It runs before anything is sent, because the app would
// refuse the corrected rows as changed ones.
func (r *appImport) matchLabels(ctx context.Context, app *appv1.App) error {
	conn, err := r.target.DialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Timeout = r.options.RetryFor
	m := &importer.Matcher{Service: appv1.NewLabelServiceClient(conn.Call("import")), App: app}
	for _, f := range r.files {
		m.Files = append(m.Files, importer.AppRows{Set: f.set, Event: f.Schema.Event()})
	}
	for i, f := range r.files {
		switch pending := f.givesPendingLabel(app); {
		case pending && r.allowUnmatched:
			continue
		case pending:
			return cli.Fail("repeat the command once that version is active (granary app show "+r.name+"), or pass "+
				"--allow-unmatched", "%s: the labels cannot be compared with the stored events until version %d is active; "+
				"nothing was sent", f.in.Name, app.Pending.GetNumber())
		}
		matches, err := m.Match(ctx, m.Files[i])
		if err != nil {
			return err
		}
		for _, match := range matches {
			err = cmp.Or(err, r.reportMatch(f, match))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *appFile) givesPendingLabel(app *appv1.App) bool {
	for _, source := range f.Schema.Event().Gives {
		if spec.Find(app.Active.Spec.Labels, source.Name).GetEvent() != source.Event {
			return true
		}
	}
	return false
}

// reportMatch warns of unmatched labels, or returns the refusal.
func (r *appImport) reportMatch(f *appFile, m importer.Match) error {
	f.unmatched = cmp.Or(f.unmatched, new(0))
	*f.unmatched += m.Unmatched
	remedy, column := r.suggestMap(f, m), f.set.Table.ColumnOf(m.Field)
	lacksIDs := column != nil && !column.Present() && !f.set.Table.Given(m.Field) && f.set.Len > 0
	if lacksIDs && (m.Column != "" || len(f.Schema.Event().Targets) == 0) {
		return unmatchedFailure(cmp.Or(remedy, "pass --map "+m.Field+"=COLUMN"), f.set.Len,
			fmt.Sprintf("%s: no column has the field %s, so the rows label no event", f.in.Name, m.Field))
	} else if m.Unmatched == 0 {
		return nil
	}
	problem := fmt.Sprintf("no event for %s of %s: line %d has %s %q, which is the id of no %s", cli.Count(m.Unmatched),
		cli.Plural(m.Labels, "label"), m.Line, m.Field, excerpt.Of(m.ID), m.Event)
	if m.Unmatched < m.Labels || r.allowUnmatched {
		f.Schema.Warn(problem + "; " + cmp.Or(remedy, "such a label applies once its event arrives"))
		return nil
	}
	remedy = cmp.Or(remedy, fmt.Sprintf("import the %s events first, or pass --allow-unmatched if they come later",
		m.Event))
	return unmatchedFailure(remedy, m.Unmatched, f.in.Name+": "+problem)
}

// suggestLabelID returns the remedy for a file of labels without a column of ids.
func (r *appImport) suggestLabelID(ctx context.Context, app *appv1.App, f *appFile, t *tabular.Table) string {
	m := &importer.Matcher{Service: appv1.NewLabelServiceClient(r.target.Call("import")), App: app}
	label := f.Schema.Event().Gives[0]
	column, _ := m.BetterColumn(ctx, t, f.Schema.Event(), label) // the remedy is only less exact without it
	match := importer.Match{Field: label.IDField(), Event: label.Event, Column: column}
	return cmp.Or(r.suggestMap(f, match), "pass --map "+match.Field+"=COLUMN")
}

// suggestMap returns "" if no other column names more events.
func (r *appImport) suggestMap(f *appFile, m importer.Match) string {
	if m.Column == "" {
		return ""
	}
	field := m.Field
	if len(r.files) > 1 {
		field = f.event + ":" + field
	}
	return fmt.Sprintf("the column %q has ids of %s events; pass --map %s=%s", excerpt.Of(m.Column), m.Event, field,
		tabular.Quote(m.Column))
}

func unmatchedFailure(next string, labels int, problem string) error {
	f := cli.Fail(next, "%s; nothing was sent", problem)
	f.Reason, f.Values = "UNMATCHED_LABELS", map[string]string{"unmatchedLabels": fmt.Sprint(labels)}
	return f
}
