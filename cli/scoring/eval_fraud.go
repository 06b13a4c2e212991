package scoring

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/eval"
	"github.com/granary-dev/granary/cli/fraudclient"
	"github.com/granary-dev/granary/cli/run"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/loadtest/transactions"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

type fraudEvaluation struct {
	labelledFlags
	policy     string
	days       int
	closedLoop bool
}

func evalFraudCommand(a *cli.App, h *run.Host) *cobra.Command {
	e := &fraudEvaluation{}
	cmd := &cobra.Command{
		Use:   "fraud [FILE|-]",
		Short: "Measure fraud decisions on labelled transactions",
		Long: `Replays transactions in time order through a temporary node, and their fraud labels after a delay. Each
tested charge is first sent as Authorize and ranked by the probability in the reply. No label reaches the node before
a decision that precedes it. The file is read as by "granary import transactions" and needs the field fraud.

The report opens with a conclusion. It then has the metrics with 95% intervals, the frauds caught and the genuine
charges refused at each threshold, and the calibration of the probabilities.

JSON output: verdict, the protocol and counts (tested, frauds, degraded, ...), comparison, rankings (method,
averagePrecision, auc, cardPrecisionAt100), detections (method, flagged, caught, precision, recall, refused, money),
thresholds and calibration. A metric's interval is the member with the suffix Interval. With --closed-loop,
closedLoop has the same figures for the second replay, on which the conclusion is then based.`,
		Example: `  granary eval fraud transactions.csv --report fraud.html
  granary eval fraud transactions.csv --labels frauds --policy policy.yaml
  granary eval fraud transactions.csv --scores scores.csv
  granary eval fraud --seed 1`,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := cmp.Or(e.parse(cmd), e.checkDays(cmd), a.RequireKinds(cmd, "account", "merchant"),
				e.checkOutputs(a, append(args, e.policy), e.scores))
			if err != nil {
				return err
			}
			return evalFraud(cmd.Context(), a, h, e, args)
		},
	}
	e.addLabelledTo(cmd, "charge", "accounts")
	e.addSeed(cmd)
	e.input.AddTransactionFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&e.policy, "policy", "", "apply this fraud policy `file` first")
	f.BoolVar(&e.closedLoop, "closed-loop", false, "replay a second time, in which declined charges do not take place")
	f.IntVar(&e.days, "days", 40, "with --seed, the `number` of days to simulate from 2018-04-01")
	return cmd
}

func (e *fraudEvaluation) checkDays(cmd *cobra.Command) error {
	if e.days < 1 || e.days > 1000 || cmd.Flags().Changed("days") && !cmd.Flags().Changed("seed") {
		return cli.Usage(cmd, "%s: --days must be from 1 to 1000, and needs --seed", cmd.CommandPath())
	}
	return nil
}

func evalFraud(ctx context.Context, a *cli.App, h *run.Host, e *fraudEvaluation, args []string) (err error) {
	var policy *fraudv1.Policy
	if e.policy != "" {
		if policy, err = fraudclient.LoadPolicy(a, e.policy); err != nil {
			return err
		}
	}
	data := eval.GenerateTransactions(transactions.Parameters{Seed: e.seed, Days: e.days})
	if len(args) == 1 {
		set, err := datafile.ReadTransactions(ctx, a, args[0], &e.input)
		if err != nil {
			return err
		}
		defer set.Close()
		if !set.Has("fraud") {
			return cli.Fail("name their column with --map fraud=COLUMN", "%s has no fraud labels to measure against", args[0])
		}
		data = eval.Data[dataset.Transaction]{Name: filepath.Base(args[0]), Rows: set.All()}
	}
	plan, err := eval.PlanFraud(ctx, data, e.protocol)
	if err != nil {
		return cmp.Or[error](ctx.Err(), cli.Fail(otherPeriod, "eval fraud: %w", err))
	}
	var obeying *eval.FraudPlan
	if e.closedLoop {
		obeying = plan.Obeying()
	}
	result, err := runFraudPlan(ctx, a, h, plan, policy)
	if err != nil {
		return err
	}
	if obeying != nil {
		closed, err := runFraudPlan(ctx, a, h, obeying, policy)
		if err != nil {
			return err
		}
		result.SetClosedLoop(closed)
	}
	return cmp.Or(present(a, result, e.report), saveOutput(a, e.scores, result.WriteScores))
}

// runFraudPlan runs a plan on a node of its own. The policy may be nil.
func runFraudPlan(ctx context.Context, a *cli.App, h *run.Host, plan *eval.FraudPlan, policy *fraudv1.Policy,
) (result *eval.FraudResult, err error) {
	_, err = onTemporaryNode(ctx, a, h, fraudShards, func(ctx context.Context, t *cli.Target, conn *cli.Conn,
		progress eval.Progress) (_ evalResult, err error) {
		if policy != nil {
			_, err = applyPolicy(ctx, t, policy)
		}
		if err == nil {
			result, err = plan.Run(ctx, conn, progress)
		}
		return result, err
	})
	return result, err
}
