package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/starter"
	"github.com/granary-dev/granary/dataset/tabular"
	examples "github.com/granary-dev/granary/examples/apps"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
)

type initView struct {
	App         string             `json:"app"`
	Event       string             `json:"event"`
	Source      string             `json:"source"`
	ImportFlags []string           `json:"importFlags"`
	Omitted     []starter.Omission `json:"omitted"`
	Warnings    []string           `json:"warnings"`
	Guesses     []string           `json:"guesses"`
	Imports     []string           `json:"imports"`
}

type initializer struct {
	app     *cli.App
	path    string
	choices starter.Choices
	file    datafile.Flags
	// fileFlags has the arguments that describe the file, which an import needs too.
	fileFlags []string
	recommend bool
	catalog   string
	template  string
	dir       string
}

func initCommand(a *cli.App) *cobra.Command {
	in := &initializer{app: a, choices: starter.Choices{Types: map[string]string{}}}
	cmd := &cobra.Command{
		Use:   "init (--template NAME [--dir DIR] | --from FILE [--label COLUMN | --recommend])",
		Short: "Start an app from a template or a data file",
		Long: `--template prints an example app with tests: card-fraud decides on payments, takeover decides on logins,
store recommends products, stripe follows charges, refunds and disputes from Stripe's webhooks, stripe-checkout
decides before Stripe charges a card, wallet is an actor that holds and transfers money, and checkout reserves stock,
charges a bank and undoes a failed order. --dir writes the app to a directory instead, with the schema for editors and
any script, sample data and walkthrough. If one of those files exists, it writes none.

--from finds the id, time, entity and numeric columns of a file, and prints a commented app with standard features
and starter rules. With --label, the app also learns a model. Card numbers, security codes and columns that would
leak the label are left out. It reads the files that "granary import app" reads, and needs no node.

With --recommend, the file has views, purchases or ratings, and the app ranks products. --map FIELD=COLUMN chooses
its user, product, time or rating, and --map catalog:FIELD=COLUMN the catalogue's product, stock, category,
parent or time.

JSON output: app, event, source, imports, importFlags, warnings, guesses, and omitted with column and reason.
With --template: app, source, files, and scripts (the text by path).`,
		Example: `  granary app init --template card-fraud --dir cards
  granary app init --template wallet --dir bank
  granary app init --from payments.csv --label is_fraud > app.yaml
  granary app init --from logins.parquet --event login --entity user --entity ip
  granary app init --recommend --from views.csv --catalog products.csv`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return in.run(cmd) },
	}
	f, c := cmd.Flags(), &in.choices
	in.file.AddFileFlags(cmd)
	f.VisitAll(func(flag *pflag.Flag) { flag.Value = recordedValue{flag.Value, flag.Name, &in.fileFlags} })
	f.Lookup("map").Hidden, f.Lookup("set").Hidden = true, true
	optional := func(to **string, name, what string) {
		f.Func(name, "`column` with "+what+", or '' for none (default: detected)", func(text string) error {
			*to = &text
			return nil
		})
	}
	f.StringVar(&in.template, "template", "", "`name` of an example: "+strings.Join(examples.Names(), ", "))
	cli.CompleteFlag(cmd, "template", examples.Names()...)
	f.StringVar(&in.dir, "dir", "", "`directory` for the template's files (default: print only the app)")
	f.Func("from", "the data `file`, or - for standard input", in.setPath)
	f.StringVar(&c.Label, "label", "", "`column` with the yes or no that a model should learn")
	f.StringVar(&c.App, "name", "", "`name` of the app (default: that of the file or template)")
	f.StringVar(&c.Event, "event", "", "`name` of the event (default: payment or event)")
	f.BoolVar(&in.recommend, "recommend", false, "print an app that ranks products")
	f.StringVar(&in.catalog, "catalog", "", "`file` with a row for each product, for --recommend")
	in.file.AddScaleFlag(cmd)
	optional(&c.ID, "id", "the event's id")
	optional(&c.Time, "time", "the event time")
	optional(&c.Amount, "amount", "the number to aggregate")
	f.StringArrayVar(&c.Entities, "entity", nil, "key `column` of an entity; repeatable, and the first one decides")
	f.StringSliceVar(&c.Roles, "roles", nil, "`names` of two keys with the same accounts: from,to, before any --entity")
	f.Func("type", "declare a column, even one that is left out, as `column=type`; repeatable", in.setType)
	return cmd
}

// recordedValue notes each use of a flag.
type recordedValue struct {
	pflag.Value
	name string
	to   *[]string
}

func (v recordedValue) Set(text string) error {
	*v.to = append(*v.to, "--"+v.name, text)
	return v.Value.Set(text)
}

func (in *initializer) setPath(path string) error {
	if in.path != "" {
		return errors.New("an app is drafted from one file; add the other events to the result")
	}
	in.path = path
	return nil
}

func (in *initializer) setType(text string) error {
	i := strings.LastIndexByte(text, '=')
	if i < 1 || !slices.Contains([]string{"string", "int", "double", "bool", "time"}, text[i+1:]) {
		return errors.New("want a column, =, and string, int, double, bool or time")
	}
	in.choices.Types[text[:i]] = text[i+1:]
	return nil
}

func (in *initializer) run(cmd *cobra.Command) error {
	switch c := in.choices; {
	case c.App != "" && !spec.ValidApp(c.App):
		return cli.Usage(cmd, "invalid --name %q: use up to 64 of a-z, 0-9, '-' and '_', starting with a letter", c.App)
	case in.template != "":
		return in.runTemplate(cmd)
	case in.dir != "":
		return cli.Usage(cmd, "--dir needs --template; redirect the output of --from to a file")
	case in.path == "":
		return cli.Usage(cmd, "%s needs --from FILE or --template %s", cmd.CommandPath(), strings.Join(examples.Names(), "|"))
	case len(in.file.Map)+len(in.file.Set) > 0 && !in.recommend:
		return cli.Usage(cmd, "--map and --set need an existing app; choose columns with --id, --time, --amount and --entity")
	case len(c.Roles) > 0 && (len(c.Roles) != 2 || slices.Contains(c.Roles, "")):
		return cli.Usage(cmd, "--roles takes two columns, such as sender,receiver")
	case len(c.Entities)+2*len(c.Roles) > spec.MaxEntities:
		return cli.Usage(cmd, "--entity may be given at most %d times", spec.MaxEntities-2*len(c.Roles))
	}
	in.file.SkipFew = true
	if !cmd.Flags().Changed("scale") {
		in.file.Scale = 0 // detected
	}
	in.choices.App = cmp.Or(in.choices.App, starter.AppName(filepath.Base(in.path)))
	err := in.checkRecommend(cmd)
	if err != nil {
		return err
	} else if in.recommend {
		return in.runRecommend(cmd.Context())
	}
	d := starter.New(in.choices)
	err = in.read(cmd.Context(), d, d.Read)
	if err != nil {
		return err
	}
	flags := importFlags(d, in.fileFlags)
	load := importCommand(d, in.path, flags)
	return in.print(d, d.Source(load), flags, load)
}

func (in *initializer) read(ctx context.Context, d *starter.Draft, read dataset.Reader[dataset.AppEvent]) error {
	file, err := datafile.Open(in.app, in.path, &in.file)
	if err != nil {
		return err
	}
	defer file.Close()
	events, err := datafile.ReadSet(ctx, file, read)
	if err != nil {
		return err
	}
	events.Close()
	if t := events.Table; len(t.OtherParts) > 0 && in.file.Sheet+in.file.Member == "" {
		d.Guesses = append(d.Guesses, fmt.Sprintf("the table: %q, not %q (change with --sheet or --member)",
			excerpt.Of(t.Part), tabular.List(t.OtherParts)))
	}
	for first, err := range file.Rejects.All() {
		rejects := cmp.Or(in.file.Rejects, d.App+"-rejects.csv")
		if in.file.Rejects == "" {
			in.fileFlags = append(in.fileFlags, "--rejects", rejects)
		}
		d.Warnings = append(d.Warnings, fmt.Sprintf("the import skips %s of %s and writes them to %s, starting with %v",
			cli.Count(events.Bad), cli.Plural(events.Rows, "row"), rejects, &first))
		return err
	}
	return nil
}

func importFlags(d *starter.Draft, flags []string) []string {
	if d.Member != "" {
		flags = append(flags, "--member", d.Member)
	}
	if d.Null != nil {
		flags = append(flags, "--null", strings.Join(d.Null, ","))
	}
	for _, condition := range d.Where {
		flags = append(flags, "--where", condition)
	}
	for _, column := range d.Ignore {
		flags = append(flags, "--ignore", column)
	}
	for _, field := range slices.Sorted(maps.Keys(d.Map)) {
		flags = append(flags, "--map", field+"="+d.Map[field])
	}
	return flags
}

func importCommand(d *starter.Draft, path string, flags []string) string {
	load := "granary import app " + d.App + " " + d.Event
	for _, argument := range append([]string{path}, flags...) {
		load += " " + cli.Plain(cli.ShellQuote(argument))
	}
	return load + " --history"
}

func (in *initializer) print(d *starter.Draft, source string, flags []string, imports ...string) error {
	a := in.app
	if a.JSON() {
		return a.PrintJSON(initView{d.App, d.Event, source, orEmpty(flags), orEmpty(d.Omitted), orEmpty(d.Warnings),
			orEmpty(d.Guesses), imports})
	}
	if _, err := fmt.Fprint(a.Out, source); err != nil {
		return err
	}
	for _, guess := range d.Guesses {
		fmt.Fprintln(a.Err, "guessed", guess)
	}
	for _, warning := range d.Warnings {
		fmt.Fprintln(a.Err, "warning:", cli.Plain(warning))
	}
	if len(d.Omitted) > 0 && !in.recommend {
		fmt.Fprintf(a.Err, "left out %s; the app's comments say why, and --type COLUMN=TYPE declares one\n",
			cli.Plural(len(d.Omitted), "column"))
	}
	fmt.Fprintf(a.Err, "next: save the app as app.yaml, and run\n  granary app apply app.yaml\n  %s\n",
		strings.Join(imports, "\n  "))
	return nil
}
