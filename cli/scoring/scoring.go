// Package scoring holds the command fraud, which explains decisions and manages the policy.
package scoring

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/fraudclient"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// FraudCommand is `granary fraud`.
func FraudCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:   "fraud",
		Short: "Explain fraud decisions and manage the policy",
		Example: `  granary fraud explain account/42 tx-1001
  granary fraud policy show
  granary fraud model`,
	}, fraudExplainCommand(a, t), fraudPolicyCommand(a, t), fraudModelCommand(a, t))
}

func fraudModelCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "model",
		Short: "Show the training status of the fraud model",
		Long: `Shows the current model and the sample of charges that the next one is trained on. Starter rules decide
until the sample has enough frauds and genuine charges. The maturity is the one in effect: the default of 14 days
shrinks if labels arrive sooner.

JSON output: the message granary.fraud.v1.Status.`,
		Example: "  granary fraud model",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s fraudv1.Status
			if err := queryGrain(cmd.Context(), t, fraud.TrainerGrain, &fraudv1.GetStatus{}, &s); err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintJSON(protoJSON(&s))
			}
			model := "none yet; the starter rules apply"
			if s.GetModelVersion() > 0 {
				model = fmt.Sprintf("version %d, trained at %s", s.GetModelVersion(),
					time.UnixMicro(s.GetTrainedAtMicros()).UTC().Format(time.RFC3339))
			}
			maturity := "never; only labels count"
			if s.GetMaturityHours() > 0 {
				maturity = cli.Plural(s.GetMaturityHours(), "hour") + ", then an unlabelled charge counts as genuine"
			}
			return a.PrintFigures(
				cli.Figure{"model", model},
				cli.Figure{"frauds", fmt.Sprintf("%s sampled (minimum %s)", cli.Count(s.GetFrauds()), cli.Count(s.GetMinFrauds()))},
				cli.Figure{"genuine", fmt.Sprintf("%s sampled (minimum %s)", cli.Count(s.GetGenuine()),
					cli.Count(s.GetMinGenuine()))},
				cli.Figure{"waiting", cli.Plural(s.GetWaiting(), "charge") + " and " +
					cli.Plural(s.GetWaitingFrauds(), "fraud") + ", until their period is labelled or mature"},
				cli.Figure{"maturity", maturity},
			)
		},
	}
}

// queryGrain runs a query that has no parameters. Unlike client.Query, it fails at once if no node listens.
func queryGrain(ctx context.Context, t *cli.Target, grain string, query, reply proto.Message) error {
	got, err := granaryv1.NewGrainServiceClient(t.Call("query "+grain)).Query(ctx,
		&granaryv1.QueryRequest{Grain: grain, Type: string(proto.MessageName(query))})
	if err != nil {
		return err
	}
	return got.GetReply().UnmarshalTo(reply)
}

// protoJSON is the protobuf JSON of a message, including its zero values.
func protoJSON(m proto.Message) json.RawMessage {
	text, _ := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m) // decoding has checked the UTF-8
	return text
}

const policyExample = `  granary fraud policy show > policy.yaml
  granary fraud policy apply policy.yaml`

func fraudPolicyCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "policy",
		Short:   "Show or change thresholds, lists and rules",
		Example: policyExample,
	}, policyApplyCommand(a, t), policyShowCommand(a, t))
}

func policyShowCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print the fraud policy",
		Long: `Prints the current policy as YAML, or as JSON with -o json. "granary fraud policy apply" reads both.
"granary grain history ` + fraud.PolicyGrain + `" lists the earlier policies.`,
		Example: policyExample,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var active fraudv1.ActivePolicy
			if err := queryGrain(cmd.Context(), t, fraud.PolicyGrain, &fraudv1.GetPolicy{}, &active); err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintJSON(protoJSON(active.GetPolicy()))
			}
			return fraud.WritePolicy(a.Out, &active)
		},
	}
}

func policyApplyCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "apply FILE|-",
		Short: "Replace the fraud policy",
		Long: `Replaces the whole policy with a YAML or JSON file, and returns after about 2 seconds, once every node
uses it. Omitted keys get their defaults. Your rules replace the default ones, so start from
"granary fraud policy show".
The first match decides: block lists, allow lists, rules in order, then thresholds.

` + samplePolicy + `
A rule's outcome is approve, review or decline. Its condition is a CEL expression over the strings account,
merchant and currency, the model's probability, and these features:

` + ruleVariables() + `
JSON output: version.`,
		Example: policyExample,
		Args:    cli.NamedArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			policy, err := fraudclient.LoadPolicy(a, args[0])
			if err != nil || dryRun {
				return err
			}
			version, err := applyPolicy(cmd.Context(), t, policy)
			if err != nil {
				return err
			}
			return a.Resultf(map[string]uint64{"version": version}, "policy version %d is active", version)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check the file, without a node; print only errors and warnings")
	return cmd
}

const samplePolicy = `  review_threshold: 0.15
  decline_threshold: 0.8
  maturity_days: 14         # then an unlabelled charge counts as genuine
  blocked_merchants: [m-9]  # also blocked_accounts
  allowed_accounts: [a-1]   # also allowed_merchants
  rules:
    - name: risky-in-dollars
      when: currency == "USD" && probability > 0.1
      outcome: review
`

func ruleVariables() string {
	var b strings.Builder
	for _, f := range feature.All {
		fmt.Fprintf(&b, "  %s (%s)\n      %s\n", f.Name, f.Type, f.Doc)
	}
	return b.String()
}

func applyPolicy(ctx context.Context, t *cli.Target, policy *fraudv1.Policy) (version uint64, _ error) {
	var active fraudv1.ActivePolicy
	// Ask would retry a wrong address until the timeout.
	if err := queryGrain(ctx, t, fraud.PolicyGrain, &fraudv1.GetPolicy{}, &active); err != nil {
		return 0, err
	}
	conn, err := t.Dial()
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	ctx, cancel := conn.WithTimeout(ctx)
	defer cancel()
	if _, err := client.Ask(ctx, conn, fraud.PolicyGrain, policy, &active); err != nil {
		f := conn.Failure("apply the policy", err)
		f.Next = "granary fraud policy show prints the current policy; applying the file again is safe"
		return 0, f
	}
	return active.GetVersion(), nil
}
