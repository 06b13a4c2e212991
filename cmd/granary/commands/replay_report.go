package commands

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/internal/cli/replay"
)

// Fields that an example lists, as text and as JSON.
const (
	maxExampleLines   = 8
	maxExampleChanges = 100
)

type replayJSON struct {
	*replay.Report
	Source   string              `json:"source"`
	Seconds  float64             `json:"seconds"`
	Examples []replayExampleJSON `json:"examples"`
}

type replayExampleJSON struct {
	replay.Example
	Changes        []changeJSON `json:"changes"`
	OmittedChanges int          `json:"omittedChanges,omitempty"`
}

// exampleChanges returns up to limit fields that differ, and the number of the others.
func exampleChanges(e replay.Example, limit int) (_ []change, omitted int) {
	before, after := e.Recorded, e.Replayed
	if before == nil || after == nil {
		before, after = withPayloadFields(before), withPayloadFields(after)
	}
	all := stateChanges(before, after)
	return all[:min(len(all), limit)], max(len(all)-limit, 0)
}

// withPayloadFields makes the fields of an added or removed message appear one by one.
func withPayloadFields(effect *structpb.Struct) *structpb.Struct {
	fields := map[string]*structpb.Value{"payload": structpb.NewStructValue(&structpb.Struct{})}
	maps.Copy(fields, effect.GetFields())
	return &structpb.Struct{Fields: fields}
}

func (a *app) showReplay(r *replay.Report, source string, took time.Duration) error {
	if a.json() {
		out := replayJSON{r, source, took.Seconds(), []replayExampleJSON{}}
		for _, e := range r.Examples {
			changes, omitted := exampleChanges(e, maxExampleChanges)
			out.Examples = append(out.Examples, replayExampleJSON{e, changesOf(changes), omitted})
		}
		return a.printJSON(out)
	}
	logic := fmt.Sprintf("%s version %d", r.Kind, r.Version)
	if r.Backtest != nil {
		logic = "the fraud policy"
	}
	if r.Part != "1/1" {
		source += ", part " + r.Part
	}
	fmt.Fprintf(a.Out, "replayed %s of %s under %s in %s s, from %s\n", several(r.Events, "event"),
		several(r.Grains, "grain"), logic, digits(took.Seconds()), plain(source))
	for _, warning := range replayWarnings(r) {
		fmt.Fprintln(a.Out, a.screen.out.bold("warning:"), warning)
	}
	if err := a.showBacktest(r.Backtest); err != nil {
		return err
	}
	if err := a.showDifferences(r); err != nil {
		return err
	}
	for _, e := range r.Examples {
		a.showReplayExample(e)
	}
	return nil
}

func replayWarnings(r *replay.Report) (all []string) {
	warn := func(applies bool, format string, args ...any) {
		if applies {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	if s := r.SealedOnly; s != nil {
		warn(true, "an archive has only sealed history; later events are not included")
		warn(len(s.Shards) > 0, "it covers %s and ends between %s and %s", shardsText(s.Shards),
			s.Earliest.Format(time.RFC3339), s.Latest.Format(time.RFC3339))
		warn(len(s.EmptyShards) > 0, "the archive has nothing of %s", shardsText(s.EmptyShards))
	}
	warn(len(r.ExpiredShards) > 0, "history has expired on %s; grains without later records are not included",
		shardsText(r.ExpiredShards))
	warn(r.IncompleteGrains > 0, "records of %s are missing; replay continued at the next snapshot",
		several(r.IncompleteGrains, "grain"))
	warn(r.FailedGrains > 0, "the new logic fails on %s", several(r.FailedGrains, "grain"))
	warn(r.SkippedEvents > 0, "%s could not be replayed", several(r.SkippedEvents, "event"))
	warn(r.UnverifiedStates > 0, "%s could only be compared up to the latest snapshot, if any",
		several(r.UnverifiedStates, "state"))
	warn(r.ExpiredMessages > 0, "%s could not be compared", several(r.ExpiredMessages, "expired stream message"))
	return all
}

func shardsText(shards []uint64) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(shards), "[]"), " ", ", ")
	return fmt.Sprintf("%s (%s)", several(len(shards), "shard"), clip(list, 40))
}

func (a *app) showDifferences(r *replay.Report) error {
	summary := several(r.DifferingEvents, "event") + " with another outcome or other effects"
	switch {
	case !r.Differs() && len(replayWarnings(r)) > 0:
		summary = "no differences in what could be compared"
	case !r.Differs():
		summary = "no differences"
	case r.Backtest != nil:
		summary = several(r.DifferingEvents, "decision") + " would change"
	}
	fmt.Fprintf(a.Out, "\n%s\n", summary)
	t := a.newTable("CATEGORY", "NAME", ">ADDED", ">REMOVED", ">CHANGED")
	for _, d := range r.Differences {
		if err := t.row(d.Category.String(), d.Name, count(d.Added), count(d.Removed), count(d.Changed)); err != nil {
			return err
		}
	}
	return t.flush()
}

func (a *app) showBacktest(b *replay.Backtest) error {
	if b == nil {
		return nil
	}
	fmt.Fprintln(a.Out)
	t := a.newTable("COUNT", ">BEFORE", ">AFTER", ">CHANGE")
	for _, row := range []struct {
		name string
		replay.Pair
	}{
		{"authorizations approved", b.Authorizations.Approve},
		{"authorizations reviewed", b.Authorizations.Review},
		{"authorizations declined", b.Authorizations.Decline},
		{"charges approved", b.Charges.Approve},
		{"charges reviewed", b.Charges.Review},
		{"charges declined", b.Charges.Decline},
		{"frauds caught, of " + count(b.Frauds), b.FraudsCaught},
		{"genuine transactions flagged", b.GenuineFlagged},
		{"unlabelled transactions flagged", b.UnlabelledFlagged},
	} {
		change := "0"
		if row.After > row.Before {
			change = "+" + count(row.After-row.Before)
		} else if row.After < row.Before {
			change = "-" + count(row.Before-row.After)
		}
		if err := t.row(row.name, count(row.Before), count(row.After), change); err != nil {
			return err
		}
	}
	return t.flush()
}

func (a *app) showReplayExample(e replay.Example) {
	title := fmt.Sprintf("%s, seq %d", e.Grain, e.Seq)
	switch {
	case e.Category == replay.Decision:
		title = e.Name + " at " + e.Time.Format(time.RFC3339)
	case e.Category == replay.Failure || e.Category == replay.Gap:
		title = e.Grain
	case e.Category >= replay.Reply:
		title += ": " + e.Name
	case e.Event != "":
		title += ": " + e.Event
	}
	fmt.Fprintf(a.Out, "\n%s %s\n", a.screen.out.bold(e.Category.String()), plain(title))
	if e.Note != "" {
		fmt.Fprintf(a.Out, "  %s\n", plain(clip(e.Note, maxFailureLine)))
	}
	changes, omitted := exampleChanges(e, maxExampleLines)
	for _, c := range changes {
		fmt.Fprintf(a.Out, "  %s: %s\n", plain(c.Path), c.line())
	}
	if omitted > 0 {
		fmt.Fprintf(a.Out, "  and %s\n", several(omitted, "more field"))
	}
}
