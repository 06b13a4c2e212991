package load

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/loadtest/appload"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxReplayed is the most events of a file that a run keeps in memory.
const maxReplayed = 1_000_000

// replayFlags name and describe the files that a run replays.
type replayFlags struct {
	from []string
	// names are those of the flags that describe a file.
	names []string
	input datafile.Flags
	file  datafile.AppFlags
}

// read returns the rows of each file.
func (r *replayFlags) read(ctx context.Context, a *cli.App, app *appv1.App) (files [][]appload.Row, _ error) {
	// Options that start with "EVENT:" apply only to that event's files.
	ownMap, ownSet := map[string]map[string]string{}, map[string]map[string]string{}
	for _, e := range app.Active.Spec.Events {
		ownMap[e.Name], ownSet[e.Name] = datafile.TakeScoped(r.input.Map, e.Name), datafile.TakeScoped(r.input.Set, e.Name)
	}
	for i, from := range r.from {
		event, path, err := splitFrom(app.Active.Spec, from)
		if err != nil {
			return nil, err
		}
		input := r.input
		input.Rejects, err = r.rejectsFile(app.Active.Spec, i)
		if err != nil {
			return nil, err
		}
		input.Map, input.Set = maps.Clone(input.Map), maps.Clone(input.Set)
		maps.Copy(input.Map, ownMap[event])
		maps.Copy(input.Set, ownSet[event])
		rows, err := readRows(ctx, a, app, event, path, r.file, &input)
		if err != nil {
			return nil, err
		}
		files = append(files, rows)
	}
	return files, nil
}

// rejectsFile names the file for the bad rows of the input with an index. Several inputs get numbered files, because
// their columns differ.
func (r *replayFlags) rejectsFile(s *appv1.Spec, index int) (string, error) {
	name := r.input.Rejects
	if name == "" || len(r.from) == 1 {
		return name, nil
	}
	extension := filepath.Ext(name)
	name = fmt.Sprintf("%s.%d%s", strings.TrimSuffix(name, extension), index+1, extension)
	existing, _ := os.Stat(name)
	for _, from := range r.from {
		_, path, _ := splitFrom(s, from) // read reports the error
		if input, err := os.Stat(path); err == nil && os.SameFile(input, existing) {
			return "", cli.Fail("pass another file to --rejects", "--rejects would overwrite the input %s", path)
		}
	}
	return name, nil
}

// splitFrom parses EVENT=FILE. Without an event, the file's name or the app must leave no doubt.
func splitFrom(s *appv1.Spec, from string) (event, path string, _ error) {
	event, path, named := strings.Cut(from, "=")
	if named && !strings.ContainsAny(event, `/\.`) {
		return event, path, nil
	}
	sent := spec.Names(slices.DeleteFunc(slices.Clone(s.Events), func(e *appv1.EventSpec) bool {
		return e.Implicit || e.Parent != "" || e.ShownBy != ""
	}))
	stem, _, _ := strings.Cut(filepath.Base(from), ".")
	for _, name := range []string{stem, strings.TrimSuffix(stem, "s")} {
		if slices.Contains(sent, name) {
			return name, from, nil
		}
	}
	if len(sent) == 1 {
		return sent[0], from, nil
	}
	return "", "", cli.Fail("pass --from EVENT="+from, "%s: which event does %s have? The app has %s", loadApp, from,
		tabular.List(sent))
}

// readRows returns the events of a file, each followed by the labels in its columns.
func readRows(ctx context.Context, a *cli.App, app *appv1.App, event, path string, file datafile.AppFlags,
	input *datafile.Flags,
) (rows []appload.Row, _ error) {
	file.Schema.Live = true
	err := file.Schema.Use(&appv1.App{Active: app.Active, Owners: app.Owners}, event)
	if err != nil {
		return nil, cli.Fail("pass --from EVENT=FILE", "%s: --from: %w", loadApp, err)
	}
	err = file.UseLabels(input, dataset.LabelsOf(file.Schema.Event()))
	if err != nil {
		return nil, err
	}
	set, err := file.Read(ctx, a, path, input)
	if err != nil {
		return nil, err
	}
	defer set.Close()
	if set.Len == 0 {
		return nil, cli.Fail("pass a file with events to --from", "%s: %s has no row to replay", loadApp, path)
	}
	if set.Duplicates > 0 {
		file.Schema.Warn(fmt.Sprintf("left out %s of %s", cli.Plural(set.Duplicates, "repeated row"), path))
	}
	for e, err := range set.All() {
		if err != nil {
			return nil, err
		}
		if len(rows) >= maxReplayed {
			file.Schema.Warn(fmt.Sprintf("only the first %s events of %s are replayed", cli.Count(len(rows)), path))
			break
		}
		rows = append(rows, appload.Row{Event: event, JSON: e.JSON, Time: e.Time})
		for _, step := range file.Schema.LabelSteps(e, dataset.LabelProtocol{}, time.Now()) {
			label := fmt.Sprintf(`{%q:%s,%q:%t}`, spec.LabelIDField, tabular.JSONString(e.CaseID), spec.LabelValueField,
				step.Value)
			rows = append(rows, appload.Row{Event: spec.LabelEvent(step.Label), JSON: label, Time: e.Time})
		}
	}
	return rows, nil
}
