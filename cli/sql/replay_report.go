package sql

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/replay"
	"github.com/granary-dev/granary/cli/statediff"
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
	Changes        []statediff.JSON `json:"changes"`
	OmittedChanges int              `json:"omittedChanges,omitempty"`
}

// exampleChanges returns up to limit fields that differ, and the number of the others.
func exampleChanges(e replay.Example, limit int) (_ []statediff.Change, omitted int) {
	before, after := e.Recorded, e.Replayed
	if before == nil || after == nil {
		before, after = withPayloadFields(before), withPayloadFields(after)
	}
	all := statediff.Between(before, after)
	return all[:min(len(all), limit)], max(len(all)-limit, 0)
}

// withPayloadFields makes the fields of an added or removed message appear one by one.
func withPayloadFields(effect *structpb.Struct) *structpb.Struct {
	fields := map[string]*structpb.Value{"payload": structpb.NewStructValue(&structpb.Struct{})}
	maps.Copy(fields, effect.GetFields())
	return &structpb.Struct{Fields: fields}
}

func showReplay(a *cli.App, r *replay.Report, source string, took time.Duration) error {
	if a.JSON() {
		out := replayJSON{r, source, took.Seconds(), []replayExampleJSON{}}
		for _, e := range r.Examples {
			changes, omitted := exampleChanges(e, maxExampleChanges)
			out.Examples = append(out.Examples, replayExampleJSON{e, statediff.ToJSON(changes), omitted})
		}
		return a.PrintJSON(out)
	}
	logic := fmt.Sprintf("%s version %d", r.Kind, r.Version)
	if r.Backtest != nil {
		logic = "the fraud policy"
	}
	if r.Part != "1/1" {
		source += ", part " + r.Part
	}
	fmt.Fprintf(a.Out, "replayed %s of %s under %s in %s s, from %s\n", cli.Plural(r.Events, "event"),
		cli.Plural(r.Grains, "grain"), logic, cli.Digits(took.Seconds()), cli.Plain(source))
	for _, warning := range replayWarnings(r) {
		fmt.Fprintln(a.Out, a.Screen.Out.Bold("warning:"), warning)
	}
	if err := showBacktest(a, r.Backtest); err != nil {
		return err
	}
	if err := showDifferences(a, r); err != nil {
		return err
	}
	for _, e := range r.Examples {
		showReplayExample(a, e)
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
		cli.Plural(r.IncompleteGrains, "grain"))
	warn(r.FailedGrains > 0, "the new logic fails on %s", cli.Plural(r.FailedGrains, "grain"))
	warn(r.SkippedEvents > 0, "%s could not be replayed", cli.Plural(r.SkippedEvents, "event"))
	warn(r.UnverifiedStates > 0, "%s could only be compared up to the latest snapshot, if any",
		cli.Plural(r.UnverifiedStates, "state"))
	warn(r.ExpiredMessages > 0, "%s could not be compared", cli.Plural(r.ExpiredMessages, "expired stream message"))
	return all
}

func shardsText(shards []uint64) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(shards), "[]"), " ", ", ")
	return fmt.Sprintf("%s (%s)", cli.Plural(len(shards), "shard"), cli.Clip(list, 40))
}

func showDifferences(a *cli.App, r *replay.Report) error {
	summary := cli.Plural(r.DifferingEvents, "event") + " with another outcome or other effects"
	switch {
	case !r.Differs() && len(replayWarnings(r)) > 0:
		summary = "no differences in what could be compared"
	case !r.Differs():
		summary = "no differences"
	case r.Backtest != nil:
		summary = cli.Plural(r.DifferingEvents, "decision") + " would change"
	}
	fmt.Fprintf(a.Out, "\n%s\n", summary)
	t := a.NewTable("CATEGORY", "NAME", ">ADDED", ">REMOVED", ">CHANGED")
	for _, d := range r.Differences {
		if err := t.Row(d.Category.String(), d.Name, cli.Count(d.Added), cli.Count(d.Removed),
			cli.Count(d.Changed)); err != nil {
			return err
		}
	}
	return t.Flush()
}

func showBacktest(a *cli.App, b *replay.Backtest) error {
	if b == nil {
		return nil
	}
	fmt.Fprintln(a.Out)
	t := a.NewTable("COUNT", ">BEFORE", ">AFTER", ">CHANGE")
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
		{"frauds caught, of " + cli.Count(b.Frauds), b.FraudsCaught},
		{"genuine transactions flagged", b.GenuineFlagged},
		{"unlabelled transactions flagged", b.UnlabelledFlagged},
	} {
		change := "0"
		if row.After > row.Before {
			change = "+" + cli.Count(row.After-row.Before)
		} else if row.After < row.Before {
			change = "-" + cli.Count(row.Before-row.After)
		}
		if err := t.Row(row.name, cli.Count(row.Before), cli.Count(row.After), change); err != nil {
			return err
		}
	}
	return t.Flush()
}

func showReplayExample(a *cli.App, e replay.Example) {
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
	fmt.Fprintf(a.Out, "\n%s %s\n", a.Screen.Out.Bold(e.Category.String()), cli.Plain(title))
	if e.Note != "" {
		fmt.Fprintf(a.Out, "  %s\n", cli.Plain(cli.Clip(e.Note, cli.MaxFailureLine)))
	}
	changes, omitted := exampleChanges(e, maxExampleLines)
	for _, c := range changes {
		fmt.Fprintf(a.Out, "  %s: %s\n", cli.Plain(c.Path), c.Line())
	}
	if omitted > 0 {
		fmt.Fprintf(a.Out, "  and %s\n", cli.Plural(omitted, "more field"))
	}
}
