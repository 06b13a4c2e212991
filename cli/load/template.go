package load

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/loadtemplate"
	"github.com/granary-dev/granary/loadtest/ledger"
)

const (
	loadTemplate     = "load run template"
	maxTemplateBytes = 4 << 20
)

func loadTemplateCommand(a *cli.App) *cobra.Command {
	t, s := &cli.Target{}, loadShape{}
	var seed uint64
	cmd := &cobra.Command{
		Use:   "template FILE",
		Short: "Send events of any kind from a template",
		Long: `Sends events rendered from FILE, a Go text/template of one JSON event as for "granary publish". It needs
subject, type and data; the run sets id and source. - reads the template from standard input.

Generators: seq, run, int MIN MAX, float MIN MAX, normal MEAN DEVIATION, zipf COUNT SKEW, pick A B..., chance P,
text LENGTH, uuid and now. All but run and now repeat with the same --seed.

Afterwards it reads the grains' histories, and exits 1 if an event is missing, duplicated or reordered.

JSON output: as for "granary load run transactions", with grains instead of accounts and merchants.`,
		Example: `  echo '{"subject": "account/{{zipf 1000 1.1}}", "type": "Charged", "data":
    {"transactionId": "{{run}}-{{seq}}", "merchant": "7", "amountCents": {{int 1 9999}}}}' > charge.json
  granary load run template charge.json --rate 2000 --reads 0.5`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return cli.Usage(cmd, "%s requires one template file", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.driver.For <= 0 || s.driver.WarmUp < 0 {
				return cli.Usage(cmd, "--for must be positive, and --warm-up must not be negative")
			}
			text, err := readText(a, args[0], maxTemplateBytes)
			if err != nil {
				return cli.Usage(cmd, "%s: %w", loadTemplate, err)
			}
			run := strings.ToLower(rand.Text()[:12])
			feed, err := loadtemplate.New(filepath.Base(args[0]), string(text), run, seed)
			if err != nil {
				return cli.Usage(cmd, "%s: %w", loadTemplate, err)
			}
			s.driver.Source = "loadtest/" + run
			s.settings["template"] = fmt.Sprintf("sha256:%.6x", sha256.Sum256(text))
			return prove(cmd.Context(), a, t, s, proof[loadtemplate.Event]{
				what: loadTemplate, workload: feed.Workload(), stopIfRefused: true,
				check: func(ctx context.Context, conn grpc.ClientConnInterface, sent *ledger.Sent, o ledger.Options,
				) (*ledger.Report, error) {
					return ledger.CheckEvents(ctx, conn, sent, o, feed.Grain)
				},
			})
		},
	}
	t.AddTo(cmd)
	s.addTo(cmd)
	s.addLedger(cmd)
	f := cmd.Flags()
	f.DurationVar(&s.driver.For, "for", 10*time.Second, "how long to run")
	f.DurationVar(&s.driver.WarmUp, "warm-up", 0, "unmeasured load before the run")
	f.Uint64Var(&seed, "seed", 0, "random `seed`")
	return cmd
}
