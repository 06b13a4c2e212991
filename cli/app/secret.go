package app

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/charset"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const maxSecretFile = 4 << 10

func secretCommand(a *cli.App, t *cli.Target) *cobra.Command {
	req := &appv1.SetSourceSecretsRequest{}
	var remove bool
	cmd := &cobra.Command{
		Use:   "secret APP SOURCE",
		Short: "Set the secret that verifies a source's webhooks",
		Long: `Reads a source's signing secret from standard input, as the sender shows it, and replaces the earlier ones.
During a rotation, give two secrets on two lines, or give the new one with --keep-previous. A signature of either is
then accepted. No command shows a secret again.

JSON output: app, source, and the number of secrets.`,
		Example: `  granary app secret payments stripe < stripe.secret
  granary app secret payments stripe --keep-previous < new.secret`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 { // a third may be the secret, which the message must not repeat
				return cli.Usage(cmd, "%s takes an app and a source, and reads the secret from standard input",
					cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: Complete(t, func(s *appv1.Spec) []string { return spec.Names(s.GetSources()) }),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			req.App, req.Source = args[0], args[1]
			if !remove {
				req.Secrets, err = readSecrets(a, cmd)
			}
			if err != nil {
				return err
			}
			res, err := appv1.NewSourceServiceClient(t.For(cmd)).SetSourceSecrets(cmd.Context(), req)
			if err != nil {
				return err
			}
			view := map[string]any{"app": req.App, "source": req.Source, "secrets": res.Secrets}
			return a.Resultf(view, "source %s of %s has %s", req.Source, req.App, cli.Plural(int(res.Secrets), "secret"))
		},
	}
	cmd.Flags().BoolVar(&req.KeepPrevious, "keep-previous", false, "also keep the newest other secret, for a rotation")
	cmd.Flags().BoolVar(&remove, "remove", false, "remove the secrets, so that the source refuses every webhook")
	cmd.MarkFlagsMutuallyExclusive("keep-previous", "remove")
	return cmd
}

func readSecrets(a *cli.App, cmd *cobra.Command) ([]string, error) {
	text, err := charset.ReadAll(a.In, maxSecretFile)
	if err != nil {
		return nil, fmt.Errorf("cannot read standard input: %w", err)
	}
	secrets := strings.Fields(string(text))
	if len(secrets) == 0 || len(text) > maxSecretFile {
		return nil, cli.Usage(cmd, "standard input must have one secret, or two on two lines")
	}
	return secrets, nil
}
