package commands

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/importer"
)

const importHelp = `

FILE is CSV, TSV, JSON, JSON Lines, xlsx or Parquet, plain, gzip or ZIP; - is standard input. The whole file is
checked before anything is sent, in time order. Rows that the cluster has already imported are skipped, so it is safe
to run the command again.

JSON output: file, part, otherParts, dryRun, columns, ignoredColumns, first, last, firstRows, totals; in rows: rows,
duplicates, invalid, skipped, filtered, unpaid, unpaidBy; in events: published, alreadyImported, refused.`

func (a *app) importCommand() *cobra.Command {
	return a.group(&cobra.Command{
		Use:     "import",
		Short:   "Import a CSV, JSON, Excel or Parquet file",
		Example: "  granary import transactions payments.csv --dry-run",
	}, a.importTransactionsCommand(), a.importRatingsCommand(), a.importEventsCommand())
}

func (a *app) importTransactionsCommand() *cobra.Command {
	r := &importRun{app: a, options: importer.Options{Kind: "account"}}
	delay := dataset.DefaultLabelDelay
	cmd := r.command(&cobra.Command{
		Use:   "transactions FILE",
		Short: "Import card transactions and fraud labels",
		Long: `Imports transactions into accounts. The fields are id, time, account, merchant, amount, and optionally
currency, fraud, amountRefunded and refundTime. Negative amounts, credits and rows of a type such as "refund" are
refunds. Failed and pending payments are left out.`,
		Example: `  granary import transactions payments.csv --map account=card`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runImport(cmd.Context(), r, args[0], dataset.ReadTransactions,
				func(s *dataset.Set[dataset.Transaction]) importer.Input { return importer.Transactions(s, delay) })
		},
	})
	r.input.addTransactionFlags(cmd)
	r.input.Totals = true
	cmd.Flags().Var((*dayDuration)(&delay), "label-delay", "time from a charge to its fraud label")
	return cmd
}

func (a *app) importRatingsCommand() *cobra.Command {
	r := &importRun{app: a, options: importer.Options{Kind: "user"}}
	cmd := r.command(&cobra.Command{
		Use:     "ratings FILE",
		Short:   "Import product ratings",
		Long:    "Imports ratings into users. The fields are user, product, rating and time.",
		Example: `  granary import ratings ratings.csv`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runImport(cmd.Context(), r, args[0], dataset.ReadRatings, importer.Ratings)
		},
	})
	r.input.addRatingFlags(cmd)
	return cmd
}

// dayDuration is a flag for a non-negative duration that may be given in days.
type dayDuration time.Duration

func (d *dayDuration) Type() string { return "delay" }

func (d *dayDuration) String() string {
	return strconv.FormatFloat(time.Duration(*d).Hours()/24, 'f', -1, 64) + "d"
}

func (d *dayDuration) Set(text string) error {
	if days, err := strconv.ParseFloat(strings.TrimSuffix(text, "d"), 64); err == nil && strings.HasSuffix(text, "d") {
		text = strconv.FormatFloat(24*days, 'f', -1, 64) + "h"
	}
	parsed, err := time.ParseDuration(text)
	if err != nil || parsed < 0 {
		return errors.New("want a duration such as 7d, 36h or 0")
	}
	*d = dayDuration(parsed)
	return nil
}
