package commands

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/cli/fraudclient"
	"github.com/granary-dev/granary/internal/kinds/fraud"
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const policyExample = `  granary fraud policy show > policy.yaml
  granary fraud policy apply policy.yaml`

func (a *app) fraudPolicyCommand(t *target) *cobra.Command {
	return a.group(&cobra.Command{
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
			if a.format == formatJSON {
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
			if a.format == formatJSON {
				return a.printJSON(map[string]uint64{"version": version})
			}
			_, err = fmt.Fprintf(a.Out, "policy version %d is active\n", version)
			return err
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

func (a *app) readPolicy(path string) (*fraudv1.Policy, error) {
	name, in := "standard input", a.In
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, failed("granary fraud policy show prints a file to start from", "cannot read the policy: %w", err)
		}
		defer f.Close()
		name, in = path, f
	}
	policy, warnings, err := fraudclient.ReadPolicy(in)
	if err != nil {
		return nil, failed("granary fraud policy apply --help lists the keys and features", "%s: %w", name, err)
	}
	for _, warning := range warnings {
		fmt.Fprintf(a.Err, "warning: %s: %s\n", name, warning)
	}
	return policy, nil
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
	ctx, cancel := conn.call(ctx)
	defer cancel()
	if _, err := client.Ask(ctx, conn, fraud.PolicyGrain, policy, &active); err != nil {
		f := conn.callFailure("apply the policy", err)
		f.next = "granary fraud policy show prints the current policy; applying the file again is safe"
		return 0, f
	}
	return active.GetVersion(), nil
}
