package grain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/dataset/importer"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (r *appImport) warnBefore(f *appFile, all []importer.File) {
	if labels := f.Schema.Labels; len(labels) > 0 && !f.set.Has(labels[0]) && !f.set.Table.Given(labels[0]) &&
		!slices.ContainsFunc(r.files, func(other *appFile) bool { return other.gives(labels[0]) }) {
		f.Schema.Warn("no column for the label " + labels[0] + "; pass --label COLUMN, or --label '' if the file has none")
	}
	lacking := f.events.Lacking(all)
	if lacking == nil || f.set.First.IsZero() || !r.options.History && time.Since(f.set.First) < importer.OldAge {
		return
	}
	var pairs []string
	for _, event := range lacking {
		pairs = append(pairs, event, "FILE")
	}
	f.Schema.Warn(fmt.Sprintf("the decisions on %s can use %s events, which this import lacks, so their windows "+
		"miss those that are imported before or after it; import all files together: %s",
		f.event, strings.Join(lacking, " and "), r.mergedCommand(pairs...)))
}

// warnOfCancellations names the events that could cancel the file's overdue timers, and that the import lacks.
func (r *appImport) warnOfCancellations(f *appFile, s *appv1.Spec) {
	if r.options.History || f.set.First.IsZero() {
		return
	}
	for _, name := range appcli.TimersAfter(s, f.event) {
		timer := spec.Find(s.Events, name).Timer
		lacking := r.lackingCancellations(s, timer)
		if lacking != nil && time.Since(f.set.First).Microseconds() > timer.WaitMicros {
			f.Schema.Warn(fmt.Sprintf("this import lacks the %s events that cancel its overdue %s timers; unless those are "+
				"stored, import them in the same command, or within a minute after it", strings.Join(lacking, " and "), name))
		}
	}
}

func (r *appImport) lackingCancellations(s *appv1.Spec, timer *appv1.TimerSpec) (lacking []string) {
	for _, unless := range timer.Unless {
		event := spec.Root(s, unless.Event).Name
		isImported := slices.ContainsFunc(r.files, func(other *appFile) bool { return other.event == event })
		if !isImported && !slices.Contains(lacking, event) {
			lacking = append(lacking, event)
		}
	}
	return lacking
}

// gives reports whether the file's events give a label to others.
func (f *appFile) gives(label string) bool {
	for _, source := range f.Schema.Event().Gives {
		if source.Name == label {
			return true
		}
	}
	return false
}

func (r *appImport) warnAfter(f *appFile) {
	if f.report == nil {
		return
	}
	remedy := "exports, backtests and models compute these features again; to correct the stored decisions too, " +
		"undo this import and every import of later events (see granary import ls), then import all those files " +
		"together, each with its options: " + r.mergedCommand("EVENT", "FILE")
	if late := f.report.LateFor; f.report.Late > 0 {
		f.Schema.Warn(fmt.Sprintf("the decisions on %s from earlier imports, up to %s, lack %s of this one; %s",
			late.Event, cli.ShellQuote(late.File), cli.Plural(f.report.Late, "older event"), remedy))
	}
	if f.report.Incomplete > 0 {
		f.Schema.Warn(fmt.Sprintf("%s had incomplete values, usually because much later events were stored first; %s",
			cli.Plural(f.report.Incomplete, "decision"), remedy))
	}
}

// mergedCommand returns this import with more pairs of an event and a file.
func (r *appImport) mergedCommand(pairs ...string) string {
	for _, f := range r.files {
		pairs = append(slices.Clip(pairs), f.event, f.path)
	}
	command := "granary import app " + r.name
	for _, word := range pairs {
		command += " " + cli.ShellQuote(word)
	}
	for _, o := range r.fileOptions {
		if len(r.files) == 1 { // it must not apply to the added files
			o.value = r.files[0].path + ":" + o.value
		}
		command += " --" + o.flag + "=" + cli.ShellQuote(o.value)
	}
	if r.options.Source != "" {
		command += " --source=" + cli.ShellQuote(r.options.Source)
	}
	switch {
	case r.options.History:
		command += " --history"
	case r.live:
		command += " --live"
	}
	return command
}
