package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/cli/fraudclient"
	"github.com/granary-dev/granary/internal/kinds/fraud"
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// scoringCommands returns the commands of this package.
func scoringCommands(a *app, h *nodeHost) []*cobra.Command {
	return []*cobra.Command{a.fraudCommand(), a.evalCommand(h)}
}

func (a *app) fraudCommand() *cobra.Command {
	t := &target{}
	return t.group(&cobra.Command{
		Use:   "fraud",
		Short: "Explain fraud decisions and manage the policy",
		Example: `  granary fraud explain account/42 tx-1001
  granary fraud policy show
  granary fraud model`,
	}, a.fraudExplainCommand(t), a.fraudPolicyCommand(t), a.fraudModelCommand(t))
}

func (a *app) fraudModelCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "model",
		Short: "Show the training status of the fraud model",
		Long: `Shows the current model and the sample of charges that the next one is trained on. Starter rules decide
until the sample has enough frauds and genuine charges.

JSON output: the message granary.fraud.v1.Status.`,
		Example: "  granary fraud model",
		Args:    noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s fraudv1.Status
			if err := t.query(cmd.Context(), fraud.TrainerGrain, &fraudv1.GetStatus{}, &s); err != nil {
				return err
			}
			if a.json() {
				return a.printJSON(protoJSON(&s))
			}
			model := "none yet; the starter rules apply"
			if s.GetModelVersion() > 0 {
				model = fmt.Sprintf("version %d, trained at %s", s.GetModelVersion(),
					time.UnixMicro(s.GetTrainedAtMicros()).UTC().Format(time.RFC3339))
			}
			return a.figures(
				figure{"model", model},
				figure{"frauds", fmt.Sprintf("%s sampled (minimum %s)", count(s.GetFrauds()), count(s.GetMinFrauds()))},
				figure{"genuine", fmt.Sprintf("%s sampled (minimum %s)", count(s.GetGenuine()), count(s.GetMinGenuine()))},
				figure{"waiting", count(s.GetWaiting()) + " charges and " + count(s.GetWaitingFrauds()) +
					" frauds, until their period is labelled or mature"},
			)
		},
	}
}

// query runs a query that has no parameters. Unlike client.Query, it fails at once if no node listens.
func (t *target) query(ctx context.Context, grain string, query, reply proto.Message) error {
	got, err := granaryv1.NewGrainServiceClient(t.call("query "+grain)).Query(ctx,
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

func (a *app) fraudPolicyCommand(t *target) *cobra.Command {
	return group(&cobra.Command{
		Use:     "policy",
		Short:   "Show or change thresholds, lists and rules",
		Example: policyExample,
	}, a.policyApplyCommand(t), a.policyShowCommand(t))
}

func (a *app) policyShowCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print the fraud policy",
		Long: `Prints the current policy as YAML, or as JSON with -o json. "granary fraud policy apply" reads both.
"granary grain history ` + fraud.PolicyGrain + `" lists the earlier policies.`,
		Example: policyExample,
		Args:    noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var active fraudv1.ActivePolicy
			if err := t.query(cmd.Context(), fraud.PolicyGrain, &fraudv1.GetPolicy{}, &active); err != nil {
				return err
			}
			if a.json() {
				return a.printJSON(protoJSON(active.GetPolicy()))
			}
			return fraudclient.WritePolicy(a.Out, &active)
		},
	}
}

func (a *app) policyApplyCommand(t *target) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "apply FILE|-",
		Short: "Replace the fraud policy",
		Long: `Replaces the whole policy with a YAML or JSON file, and returns once every scorer uses it. Omitted keys
get their defaults. Your rules replace the default ones, so start from "granary fraud policy show".
The first match decides: block lists, allow lists, rules in order, then thresholds.

` + samplePolicy + `
A rule's outcome is approve, review or decline. Its condition is a CEL expression over the strings account,
merchant and currency, the model's probability, and these features:

` + ruleVariables() + `
JSON output: version.`,
		Example: policyExample,
		Args:    namedArguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			policy, err := a.readPolicy(args[0])
			if err != nil || dryRun {
				return err
			}
			version, err := t.applyPolicy(cmd.Context(), policy)
			if err != nil {
				return err
			}
			return a.printResultf(map[string]uint64{"version": version}, "policy version %d is active", version)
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

func (t *target) applyPolicy(ctx context.Context, policy *fraudv1.Policy) (version uint64, _ error) {
	var active fraudv1.ActivePolicy
	// Ask would retry a wrong address until the timeout.
	if err := t.query(ctx, fraud.PolicyGrain, &fraudv1.GetPolicy{}, &active); err != nil {
		return 0, err
	}
	conn, err := t.dial()
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	ctx, cancel := conn.withTimeout(ctx)
	defer cancel()
	if _, err := client.Ask(ctx, conn, fraud.PolicyGrain, policy, &active); err != nil {
		f := conn.callFailure("apply the policy", err)
		f.next = "granary fraud policy show prints the current policy; applying the file again is safe"
		return 0, f
	}
	return active.GetVersion(), nil
}
