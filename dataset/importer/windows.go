package importer

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// This file finds the decisions whose windows lack events, because those are imported separately.

const allTime = time.Duration(math.MaxInt64)

// featuresOf returns the features of each entity. A publisher is not shown them, so it must assume every possible one.
func featuresOf(s *appv1.Spec) map[string][]*appv1.Feature {
	shown := slices.ContainsFunc(s.Entities, func(e *appv1.EntitySpec) bool { return len(e.Features) > 0 })
	features := map[string][]*appv1.Feature{}
	for _, entity := range s.Entities {
		features[entity.Name] = spec.SampledFeatures(entity)
		for _, event := range s.Events {
			if shown || !spec.Reaches(event, entity) {
				continue
			}
			features[entity.Name] = append(features[entity.Name], &appv1.Feature{Event: event.Name})
			for _, l := range s.Labels {
				if l.Event == event.Name {
					features[entity.Name] = append(features[entity.Name], &appv1.Feature{Event: l.Event, Label: l.Name})
				}
			}
		}
	}
	return features
}

// need is what one feature of a decision uses.
type need struct {
	// Any of events can fill it. There are several only for a label.
	events []string
	window time.Duration
}

func (a *appTarget) needs(decided string) (needs []need) {
	for _, entity := range a.spec.Entities {
		if !spec.Reaches(spec.Find(a.spec.Events, decided), entity) {
			continue
		}
		for _, f := range a.features[entity.Name] {
			window := cmp.Or(time.Duration(f.WindowMicros)*time.Microsecond, allTime)
			for _, event := range []string{f.Event, f.Since} {
				if event != "" && spec.TimerDepth(a.spec, event) == 0 { // no file can supply a timer
					needs = append(needs, need{[]string{spec.Root(a.spec, event).GetName()}, window})
				}
			}
			for _, name := range spec.LabelsOf(a.spec, f) {
				needs = append(needs, need{sourcesOf(spec.Find(a.spec.Labels, name)), window})
			}
		}
	}
	return needs
}

// sourcesOf returns the types of events that give a label, those of its by first.
func sourcesOf(label *appv1.LabelSpec) (events []string) {
	implicit := spec.LabelEvent(label.Name)
	for _, source := range label.Sources {
		if source.Event != implicit {
			events = append(events, source.Event)
		}
	}
	return append(events, implicit)
}

// Lacking returns the types of events that the decisions on a file of an app use, and that none of some files has.
func (in Input) Lacking(files []File) (events []string) {
	if spec.Find(in.app.spec.Decide, in.event.Name) == nil {
		return nil
	}
	provided := func(event string) bool {
		return slices.ContainsFunc(files, func(f File) bool { return slices.Contains(f.provides, event) })
	}
	for _, n := range in.app.needs(in.event.Name) {
		if !slices.ContainsFunc(n.events, provided) && !slices.Contains(events, n.events[0]) {
			events = append(events, n.events[0])
		}
	}
	return events
}

// Imported names an earlier import of an app's events.
type Imported struct{ Event, File string }

// decidedSpan is the event times, in Unix seconds, in which earlier imports have decided on one type of event.
type decidedSpan struct {
	Imported
	first, last int64
	// windows has the longest window in which those decisions use each type of event.
	windows map[string]time.Duration
}

// misses reports whether one of the decisions should have seen an event.
func (d *decidedSpan) misses(it *item) bool {
	window, used := d.windows[it.eventType()]
	return used && !it.at.IsZero() && it.at.Unix() < d.last && time.Unix(d.first, 0).Sub(it.at) < window
}

// findDecided reads from the log which decisions are later than a time. The options must have the user's source.
func (a *appTarget) findDecided(ctx context.Context, o Options, after time.Time) (spans []*decidedSpan, _ error) {
	for _, decided := range spec.Names(a.spec.Decide) {
		windows := map[string]time.Duration{}
		for _, n := range a.needs(decided) {
			for _, event := range n.events {
				windows[event] = max(windows[event], n.window)
			}
		}
		for _, source := range slices.Compact([]string{o.Source, ""}) {
			log, span := o, &decidedSpan{Imported: Imported{Event: decided}, first: math.MaxInt64, windows: windows}
			log.Source = a.scope(decided) + source
			err := span.read(ctx, log, after.Unix())
			if err != nil {
				return nil, err
			}
			spans = append(spans, span)
		}
	}
	return spans, nil
}

// read leaves out the last batch of a killed import, whose other events may be about to be sent again.
func (d *decidedSpan) read(ctx context.Context, o Options, after int64) error {
	batches, err := o.listBatches(ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(batches, func(a, b loggedBatch) int { return cmp.Compare(b.last, a.last) })
	for _, b := range batches {
		if d.last == 0 && b.last <= after {
			break
		}
		i, err := o.imports.get(ctx, o, b.importID)
		if err != nil {
			return err
		} else if i.undone() {
			continue
		}
		d.first = min(d.first, b.first)
		if d.last != 0 {
			continue
		}
		err = o.readBatch(ctx, b, func(_ Import, r *importlogv1.Record) error {
			if r.GetBatch().GetFinished() != nil {
				d.last, d.File = b.last, r.GetBatch().GetStarted().GetFile()
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
