package load

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest/actorcalls"
	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/queue"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/loadtest/report"
)

// loadFigures are the totals of a run.
func loadFigures(result *report.Result) []cli.Figure {
	r := result.Load
	figures := eventFigures(r)
	switch {
	case result.Queue != nil:
		return queueFigures(result.Queue)
	case result.Probe != nil:
		return probeFigures(result.Probe)
	case result.Calls != nil:
		figures = callFigures(r, result.Calls)
	}
	if r.Unsent > 0 {
		figures = append(figures, cli.Figure{"unsent", fmt.Sprintf("%s of the %s that were due; they count as errors",
			cli.Count(r.Unsent), cli.Count(r.Sent+r.Unsent))})
	}
	if r.Late > 0 {
		figures = append(figures, cli.Figure{"late", cli.Millis(r.Late) + " max behind schedule"})
	}
	if r.Generator.Bottleneck {
		figures = append(figures, cli.Figure{"generator", bottleneckText(r.Generator)})
	}
	if r.Reconnects > 0 {
		figures = append(figures, cli.Figure{"reconnects",
			fmt.Sprintf("%s, with %s", cli.Count(r.Reconnects), cli.Plural(r.Duplicates, "event")+" deduplicated")})
	} else if r.Duplicates > 0 {
		figures = append(figures, cli.Figure{"deduplicated", cli.Count(r.Duplicates)})
	}
	if x := r.Reads; x != nil {
		figures = append(figures,
			cli.Figure{"reads", fmt.Sprintf("%s answered, %s/s%s", cli.Count(x.Answered), cli.Count(uint64(x.Rate)),
				cli.Listed(x.Failed))},
			cli.Figure{"read latency", latencyText(x.Latency)})
	}
	if x := result.Asks; x != nil {
		degraded := ""
		if x.Degraded > 0 {
			degraded = " (" + cli.Count(x.Degraded) + " degraded)"
		}
		figures = append(figures, cli.Figure{"asks",
			fmt.Sprintf("%s, %s answered%s; %s p50, %s p90, %s p99, %s max", cli.Count(x.Asked), cli.Count(x.Answered),
				degraded+cli.Listed(x.Failed), cli.Millis(x.Latency.P50), cli.Millis(x.Latency.P90),
				cli.Millis(x.Latency.P99), cli.Millis(x.Latency.Max))})
	}
	if result.Traffic != nil {
		figures = append(figures, trafficFigures(result.Traffic)...)
	}
	return figures
}

func bottleneckText(g driver.GeneratorReport) string {
	cause := "it did not keep the cluster busy"
	if g.Delay > 0 {
		cause = "it delayed events by " + cli.Millis(g.Delay) + " (p99)"
	}
	return "was the bottleneck: " + cause + "; give it more CPU, apart from the nodes"
}

func eventFigures(r *driver.Report) []cli.Figure {
	figures := []cli.Figure{
		{"sent", cli.Count(r.Sent)},
		{"acknowledged", cli.Count(r.Acknowledged)},
		{"refused", cli.Count(r.Refused) + cli.Listed(r.Refusals)},
		{"unknown", cli.Count(r.Unknown)},
		{"rate", fmt.Sprintf("%s events/s over %.1f s", cli.Count(uint64(r.Rate)), r.Seconds)},
		{"latency", latencyText(r.Latency)},
	}
	if r.FirstRefusal != "" {
		figures = append(figures, cli.Figure{"first refusal", cli.Plain(r.FirstRefusal)})
	}
	return figures
}

// verificationFigures describe what was read back after a run.
func verificationFigures(result *report.Result) (figures []cli.Figure) {
	if l := result.Ledger; l != nil {
		figures = append(figures, ledgerFigures(l)...)
	}
	if x := result.Features; x != nil {
		figures = append(figures, featureFigures(x)...)
	}
	if x := result.Recount; x != nil {
		figures = append(figures, cli.Figure{"recount",
			fmt.Sprintf("%s in %s", cli.Count(x.Measured), cli.Plural(x.Probes, "probe"))})
	}
	if q := result.Quality; q != nil {
		figures = append(figures, qualityFigures(q)...)
	}
	return figures
}

func latencyText(l driver.Latency) string {
	return fmt.Sprintf("%s p50, %s p90, %s p99, %s p99.9, %s max",
		cli.Millis(l.P50), cli.Millis(l.P90), cli.Millis(l.P99), cli.Millis(l.P999), cli.Millis(l.Max))
}

// ledgerFigures are the ledger's lines. Those that should be zero and are not very likely otherwise show only then.
func ledgerFigures(l *ledger.Report) []cli.Figure {
	grains := cli.Plural(l.Accounts, "account") + " and " + cli.Plural(l.Merchants, "merchant")
	if l.Users > 0 {
		grains = cli.Plural(l.Users, "user") + " and " + cli.Plural(l.Products, "product")
	}
	if l.Grains > 0 {
		grains = cli.Plural(l.Grains, "grain")
	}
	figures := []cli.Figure{
		{"", ""},
		{"ledger", fmt.Sprintf("%s of %s, read back in %.1f s", cli.Plural(l.Checked, "event"), grains, l.Seconds)},
		{"applied", cli.Count(l.Folded)},
		{"missing", cli.Count(l.Missing)},
		{"duplicated", cli.Count(l.Twice)},
	}
	if l.Grains == 0 {
		figures = append(figures, cli.Figure{"forwarded", fmt.Sprintf("%s, missing %s, duplicated %s", cli.Count(l.Passed),
			cli.Count(l.PassedMissing), cli.Count(l.PassedTwice))})
	}
	for _, f := range []struct {
		name string
		n    uint64
	}{
		{"out of order", l.OutOfOrder}, {"altered", l.Altered}, {"unexpected", l.Uninvited},
		{"wrong states", l.WrongStates}, {"bad histories", l.BrokenHistories}, {"other sources", l.Foreign},
	} {
		if f.n > 0 {
			figures = append(figures, cli.Figure{f.name, cli.Count(f.n)})
		}
	}
	return figures
}

// qualityFigures compare the recommendations with the ratings that were held out.
func qualityFigures(q *ratings.Quality) []cli.Figure {
	share := func(hits float64) string {
		if q.Users == 0 {
			return "none"
		}
		return fmt.Sprintf("%.1f %%", 100*hits/float64(q.Users))
	}
	return []cli.Figure{
		{"", ""},
		{"held out", fmt.Sprintf("the last liked product of %s", cli.Plural(q.Users, "user"))},
		{"recommended", fmt.Sprintf("%s (%s) in the top %d", cli.Count(q.Hits), share(float64(q.Hits)), ratings.TopN)},
		{"popular", fmt.Sprintf("%s (%s) in the %d most liked", cli.Count(q.PopularHits), share(float64(q.PopularHits)),
			ratings.TopN)},
		{"by chance", share(q.ByChance)},
		{"no list", cli.Plural(q.Empty, "user") + " without recommendations"},
	}
}

func trafficFigures(t *appload.Traffic) []cli.Figure {
	var sent uint64
	for _, n := range t.Events {
		sent += n
	}
	figures := []cli.Figure{{"events", cli.Count(sent) + cli.Listed(t.Events)}}
	if t.Catalogue > 0 {
		figures = append(figures, cli.Figure{"catalogue", cli.Plural(t.Catalogue, "record") + " before the run"})
	}
	if t.Decisions > 0 {
		figures = append(figures, cli.Figure{"decisions", fmt.Sprintf("%s, with %s incomplete and %s degraded%s",
			cli.Count(t.Decisions), cli.Count(t.Incomplete), cli.Count(t.Degraded), cli.Plain(cli.Listed(t.Unavailable)))})
	}
	if t.References > 0 {
		figures = append(figures, cli.Figure{"labels", fmt.Sprintf("%s of %s named an event of the run",
			cli.Count(t.References-t.Unmatched), cli.Count(t.References))})
	}
	for _, text := range t.LeftOut {
		figures = append(figures, cli.Figure{"left out", cli.Plain(text)})
	}
	return figures
}

func featureFigures(r *appload.Report) []cli.Figure {
	figures := []cli.Figure{
		{"", ""},
		{"ledger", fmt.Sprintf("%s of %s with %s, read back in %.1f s", cli.Plural(r.Values, "value"),
			cli.Plural(r.Keys, "key"), cli.Plural(r.Events, "event"), r.Seconds)},
		{"approximate", cli.Count(r.Approximate)},
		{"wrong", cli.Count(r.Wrong)},
	}
	for _, reason := range r.Skipped {
		figures = append(figures, cli.Figure{"skipped", cli.Plain(reason)})
	}
	return figures
}

// callFigures are the totals of a run of calls, followed by each method with its reasons.
func callFigures(load *driver.Report, r *actorcalls.Report) []cli.Figure {
	figures := []cli.Figure{
		{"sent", cli.Count(load.Sent)},
		{"succeeded", cli.Count(r.Succeeded)},
		{"rejected", cli.Count(r.Rejected)},
		{"errors", cli.Count(r.Errors) + cli.Listed(load.Refusals)},
		{"rate", fmt.Sprintf("%s calls/s over %.1f s", cli.Count(uint64(load.Rate)), load.Seconds)},
		{"latency", latencyText(load.Latency)},
	}
	if r.Retries > 0 {
		figures = append(figures, cli.Figure{"retries", cli.Count(r.Retries)})
	}
	for _, m := range r.Methods {
		figures = append(figures, cli.Figure{cli.Plain(m.Name), fmt.Sprintf("%s succeeded, %s rejected, %s",
			cli.Count(m.Succeeded), cli.Count(m.Rejected), cli.Plural(m.Errors, "error"))})
		figures = append(figures, reasonFigures("  rejected", m.RejectionReasons)...)
		figures = append(figures, reasonFigures("  error", m.ErrorReasons)...)
	}
	return figures
}

// reasonFigures start with the most frequent reason.
func reasonFigures(label string, counts actorcalls.Reasons) (figures []cli.Figure) {
	byCount := func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) }
	for _, reason := range slices.SortedFunc(maps.Keys(counts), byCount) {
		figures = append(figures, cli.Figure{label, cli.Count(counts[reason]) + " × " + cli.Plain(reason)})
	}
	return figures
}

func queueFigures(r *queue.Report) []cli.Figure {
	return []cli.Figure{
		{"published", fmt.Sprintf("%s in %.1f s", cli.Count(r.Published), r.PublishSeconds)},
		{"acknowledged", fmt.Sprintf("%s in %.1f s", cli.Count(r.Acked), r.Seconds)},
		{"rate", cli.Count(int(r.Rate)) + " messages/s"},
		{"latency", cli.Millis(r.P50) + " p50, " + cli.Millis(r.P99) + " p99, from publish to acknowledgement"},
		{"redelivered", cli.Count(r.Redelivered) + ", with " + cli.Plural(r.Restarts, "consumer restart")},
		{"violations", cli.Count(r.Found)},
	}
}

func probeFigures(r *crowd.Report) []cli.Figure {
	figures := []cli.Figure{
		{"seed", fmt.Sprint(r.Seed)},
		{"operations", fmt.Sprintf("%s, %d%% of them on contended grains", cli.Count(r.Operations),
			100*r.Contended/max(1, r.Operations))},
		{"ok", cli.Count(r.OK)},
		{"failed", cli.Count(r.Failed)},
		{"unknown", cli.Count(r.Unknown)},
	}
	if len(r.Refusals) > 0 {
		figures = append(figures, cli.Figure{"refusals", strings.Trim(cli.Listed(r.Refusals), " ()")})
	}
	return append(figures,
		cli.Figure{"rate", fmt.Sprintf("%s operations/s over %.1f s", cli.Count(int(float64(r.OK)/max(r.Seconds, 1e-3))),
			r.Seconds)},
		cli.Figure{"latency",
			fmt.Sprintf("%s p50, %s p99, %s max", cli.Millis(r.Latency.P50), cli.Millis(r.Latency.P99),
				cli.Millis(r.Latency.Max))},
		cli.Figure{"retries", fmt.Sprintf("%s deduplicated; %s resent by producers after %s", cli.Plural(r.Known, "event"),
			cli.Count(r.Resent), cli.Plural(r.Reconnects, "reconnect"))},
		cli.Figure{},
		cli.Figure{"checked", fmt.Sprintf("%s and their histories in %.1f s; %s also checked with Porcupine",
			cli.Plural(r.Grains, "grain"), r.JudgeSeconds, cli.Count(r.SecondOpinions))},
		cli.Figure{"values", fmt.Sprintf("%s appended, %s received", cli.Count(r.Values), cli.Plural(r.Received, "send"))},
		cli.Figure{"violations", cli.Count(r.Found)},
	)
}
