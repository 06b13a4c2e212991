package scoring

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/fraudclient"
	"github.com/granary-dev/granary/grains/account/fraud"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

func fraudExplainCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "explain account/KEY TRANSACTION",
		Short: "Show why a past transaction got its outcome",
		Long: `Finds a transaction's Authorize and Charged events in the journal and shows each decision, with the
features, model and policy of that time. A feature's effect is what it added to the log-odds of fraud. A degraded
decision names the grains that could not be read in time. The effects on an approved charge are unknown once the
history of its model has expired. Decisions made before version 3 of the account kind have only a score and reasons.

JSON output, a line for each event: grain, seq, time, type, logicVersion, event, and either decision and features, or
undecided. effectsUnknown, if present, says why the features have no effects.`,
		Example: `  granary fraud explain account/42 tx-1001
  granary fraud explain account/42 tx-1001 --all`,
		Args:              cli.NamedArgs("account/KEY", "TRANSACTION"),
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !strings.HasPrefix(args[0], "account/") {
				return cli.Usage(cmd, "%s: %q is not an account; write account/KEY", cmd.CommandPath(), args[0])
			}
			decisions, err := findDecisions(cmd.Context(), a, t, args[0], args[1])
			for i, d := range decisions {
				if a.JSON() {
					err = cmp.Or(err, a.PrintJSONLine(pastDecisionJSON(args[0], d)))
					continue
				}
				if i > 0 {
					fmt.Fprintln(a.Out)
				}
				err = cmp.Or(err, a.PrintFigures(decisionFigures(d)...), showFeatures(a, d, all))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every feature, not only those with the largest effect")
	return cmd
}

func findDecisions(ctx context.Context, a *cli.App, t *cli.Target, account, id string) ([]fraudclient.PastDecision,
	error) {
	conn, err := t.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	live := a.NewLiveLine()
	defer live.Clear()
	journal := fraudclient.Journal{Conn: conn, Timeout: t.Timeout, Progress: func(grain string, seq uint64) {
		live.Show(fmt.Sprintf("searching %s, record %s", cli.Plain(grain), cli.Count(seq)))
	}}
	decisions, err := journal.Explain(ctx, account, id)
	if err != nil {
		return nil, conn.Failure("fraud explain "+account, err)
	}
	if len(decisions) == 0 {
		return nil, cli.Fail("granary grain history "+cli.ShellQuote(account)+" --newest lists its events",
			"fraud explain: %s has no transaction %q", account, id)
	}
	return decisions, nil
}

func pastDecisionJSON(account string, d fraudclient.PastDecision) map[string]any {
	r := d.Record
	out := map[string]any{"grain": account, "seq": r.GetSeq(), "time": cli.JSONTime(cmp.Or(r.GetEventTime(), r.GetTime())),
		"type": r.GetType(), "logicVersion": r.GetLogicVersion(), "event": protoJSON(d.Payment)}
	if d.Decision == nil {
		out["undecided"] = d.Undecided
		return out
	}
	features := []json.RawMessage{}
	for _, f := range d.Features {
		features = append(features, protoJSON(f))
	}
	out["decision"], out["features"] = protoJSON(d.Decision), features
	if d.NoEffects != "" {
		out["effectsUnknown"] = d.NoEffects
	}
	return out
}

func decisionFigures(past fraudclient.PastDecision) []cli.Figure {
	r, p, d := past.Record, past.Payment, past.Decision
	amount := cli.Plural(p.GetAmountCents(), "cent")
	if p.GetCurrency() != "" {
		amount = cli.Plural(p.GetAmountCents(), "minor unit") + " of " + p.GetCurrency()
	}
	lines := []cli.Figure{
		{"event", fmt.Sprintf("%s at %s (seq %d)", cli.LastPart(r.GetType()),
			cli.JSONTime(cmp.Or(r.GetEventTime(), r.GetTime())),
			r.GetSeq())},
		{"payment", cli.Plain(amount + " to merchant/" + p.GetMerchant())},
	}
	if d == nil {
		return append(lines, cli.Figure{"outcome", "none: " + cli.Plain(past.Undecided)})
	}
	var names []string
	for _, reason := range d.GetReasons() {
		names = append(names, fraud.Words(reason))
	}
	reasons := cli.Figure{"reasons", cmp.Or(strings.Join(names, ", "), "none")}
	if d.GetOutcome() == accountv1.Outcome_OUTCOME_UNSPECIFIED {
		return append(lines, cli.Figure{"approved", fmt.Sprint(d.GetApproved())}, reasons,
			cli.Figure{"score", fmt.Sprintf("%d of 1000 (logic version %d)", d.GetScore(), r.GetLogicVersion())})
	}
	model, policy := "starter rules", fmt.Sprintf("policy version %d", d.GetPolicyVersion())
	if d.GetModelVersion() > 0 {
		model = fmt.Sprintf("model version %d", d.GetModelVersion())
	}
	if d.GetRule() != "" {
		policy = fmt.Sprintf("rule %q of %s", d.GetRule(), policy)
	}
	lines = append(lines, cli.Figure{"outcome", fmt.Sprintf("%s (%s)", fraud.Words(d.GetOutcome()), policy)},
		cli.Figure{"probability", fmt.Sprintf("%.4f (%s)", d.GetProbability(), model)}, reasons)
	if d.GetDegraded() {
		lines = append(lines, cli.Figure{"degraded", cli.Plain(strings.Join(d.GetUnavailable(), " and ")) +
			" could not be read in time"})
	}
	if past.NoEffects != "" {
		lines = append(lines, cli.Figure{"effects", "unknown: " + cli.Plain(past.NoEffects)})
	}
	return lines
}

func showFeatures(a *cli.App, d fraudclient.PastDecision, all bool) error {
	features := d.Decision.GetContributions()
	if all || d.NoEffects != "" {
		features = slices.SortedStableFunc(slices.Values(d.Features), func(a, b *accountv1.Contribution) int {
			return cmp.Compare(math.Abs(b.GetLogOdds()), math.Abs(a.GetLogOdds()))
		})
	}
	if len(features) > 0 {
		fmt.Fprintln(a.Out)
	}
	table := a.NewTable("FEATURE", ">VALUE", ">EFFECT")
	for _, f := range features {
		value := strconv.FormatFloat(math.Round(f.GetValue()*1000)/1000, 'f', -1, 64)
		effect := "-"
		if d.NoEffects == "" {
			effect = fmt.Sprintf("%+.2f", f.GetLogOdds())
		}
		if err := table.Row(f.GetFeature(), value, effect); err != nil {
			return err
		}
	}
	return table.Flush()
}
