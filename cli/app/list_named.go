package app

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// listTimeout is the default for a request that may rewrite a whole list.
const listTimeout = time.Minute

// guardedRows is the size from which a list rarely loses half its rows on purpose.
const guardedRows = 10

// namedList is one run of "granary app list".
type namedList struct {
	*cli.App
	conn          grpc.ClientConnInterface
	app, name     string
	from, find    string
	add, remove   []string
	clear, shrink bool
	limit         uint64
	file          datafile.Flags
}

func namedListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	l := &namedList{App: a}
	cmd := &cobra.Command{
		Use:   "list [APP NAME]",
		Short: "Show or change a named list of an app",
		Long: `Shows the rows of a list that the app file declares under "lists", or changes them atomically. A change returns
once every node uses it. Without arguments, the command is "granary app ls".

If a key has a row, --add changes only the columns that it names, and null empties one.

The file of a list without columns has one key on each line. With columns or --map, it is a CSV, JSON, xlsx or Parquet
file with a column "key" and the list's columns.

JSON output: one object per row, with key and the columns. A change prints size, and an edit also changed.`,
		Example: `  granary app list payments disposable --from domains.txt
  granary app list payments disposable --add spam.example --remove mail.example
  granary app list payments places --from geo.csv --map key=network
  granary app list payments places --add '{"key":"203.0.113.0/24","country":"DE"}'
  granary app list payments places --find 203.0.113.7`,
		Args:              argsBetween(0, 2, "an app and the name of a list"),
		ValidArgsFunction: Complete(t, func(s *appv1.Spec) []string { return spec.Names(s.GetLists()) }),
		RunE:              func(cmd *cobra.Command, args []string) error { return l.run(cmd, t, args) },
	}
	f := cmd.Flags()
	f.StringVar(&l.from, "from", "", "replace all rows with those of a `file`; - is standard input")
	f.StringArrayVar(&l.add, "add", nil, "add a row: a `key`, or a JSON object with key and columns; repeatable")
	f.StringArrayVar(&l.remove, "remove", nil, "remove the row of a `key`; repeatable")
	f.BoolVar(&l.clear, "clear", false, "remove all rows")
	f.BoolVar(&l.shrink, "shrink", false, "accept a file with fewer than half as many rows as the list")
	f.StringVar(&l.find, "find", "", "show the row that a rule finds for a `key` or address")
	f.Uint64Var(&l.limit, "limit", 0, "largest `number` of rows to show (default: all)")
	l.file.AddFileFlags(cmd)
	return cmd
}

func (l *namedList) run(cmd *cobra.Command, t *cli.Target, args []string) error {
	given := cmd.Flags().Changed
	edits, actions := given("add") || given("remove"), 0
	for _, chosen := range []bool{edits, given("from"), given("find"), l.clear} {
		if chosen {
			actions++
		}
	}
	switch {
	case len(args)+actions == 0:
		return listCommand(l.App, t).RunE(cmd, nil)
	case len(args) != 2:
		return cli.Usage(cmd, "%s takes an app and the name of a list", cmd.CommandPath())
	case actions > 1:
		return cli.Usage(cmd, "choose one of --from, --clear, --find, and --add with --remove")
	case given("find") && l.find == "":
		return cli.Usage(cmd, "--find is empty")
	}
	replaces := given("from") || l.clear
	if (edits || replaces) && !given("timeout") {
		t.Timeout = max(t.Timeout, listTimeout)
	}
	l.conn, l.app, l.name = t.For(cmd), args[0], args[1]
	switch {
	case edits:
		return l.edit(cmd)
	case replaces:
		return l.replace(cmd.Context())
	}
	return l.show(cmd.Context())
}

func (l *namedList) edit(cmd *cobra.Command) error {
	req := &appv1.EditListRequest{App: l.app, List: l.name, Remove: l.remove, Merge: true}
	for _, text := range l.add {
		row, err := parseRowFlag(text)
		if err != nil {
			return cli.Usage(cmd, "--add: %v", err)
		}
		req.Add = append(req.Add, row)
	}
	r, err := appv1.NewAppServiceClient(l.conn).EditList(cmd.Context(), req)
	if err != nil {
		return err
	}
	l.warnOfUnknownPins(cmd.Context(), req.Add)
	return l.Result(map[string]uint32{"changed": r.Changed, "size": r.Size},
		fmt.Sprintf("changed %s; %s has %s", cli.Plural(r.Changed, "row"), l.name, cli.Plural(r.Size, "row")))
}

func parseRowFlag(text string) (*appv1.ListRow, error) {
	if !strings.HasPrefix(strings.TrimSpace(text), "{") {
		return &appv1.ListRow{Key: text}, nil
	}
	if !json.Valid([]byte(text)) {
		return nil, fmt.Errorf("%q is not valid JSON", excerpt.Of(text))
	}
	return appjson.ParseListRow(gjson.Parse(text))
}

func (l *namedList) replace(ctx context.Context) error {
	rows, err := l.newRows(ctx)
	if err != nil {
		return err
	}
	size, err := client.ReplaceList(ctx, l.conn, l.app, l.name, rows)
	if err != nil {
		return err
	}
	l.warnOfUnknownPins(ctx, rows)
	text := fmt.Sprintf("replaced %s with %s", l.name, cli.Plural(size, "row"))
	if size < len(rows) {
		text += fmt.Sprintf(" (%s; the last row of a key wins)", cli.Plural(len(rows)-size, "repeat"))
	}
	return l.Result(map[string]int{"size": size}, text)
}

func (l *namedList) newRows(ctx context.Context) ([]*appv1.ListRow, error) {
	if l.clear {
		return nil, nil
	}
	status, err := fetch(ctx, l.conn, l.app)
	if err != nil {
		return nil, err
	}
	lists := Newest(status).GetSpec().GetLists()
	declared := spec.Find(lists, l.name)
	if declared == nil {
		return nil, cli.Fail(`declare it under "lists" in the app file`, "%s",
			spelling.Unknown("list", l.name, spec.Names(lists)))
	}
	rows, err := readListFile(ctx, l.App, l.from, declared, &l.file)
	if err != nil || l.shrink {
		return rows, err
	}
	return rows, l.checkShrinkage(ctx, rows)
}

// checkShrinkage catches a truncated download, an error message in any wording, and a wrong column with few values.
func (l *namedList) checkShrinkage(ctx context.Context, rows []*appv1.ListRow) error {
	req := &appv1.GetListRowsRequest{App: l.app, List: l.name, PageSize: 1}
	current, err := appv1.NewAppServiceClient(l.conn).GetListRows(ctx, req)
	if err != nil {
		return cli.Fail("try again, or skip this check with --shrink", "cannot read the size of %s: %w", l.name, err)
	}
	keys := map[string]bool{}
	for _, row := range rows {
		keys[row.Key] = true
	}
	if current.Size >= guardedRows && 2*len(keys) < int(current.Size) {
		return cli.Fail("check the file; if it is complete, pass --shrink",
			"%s has %s, but the file has only %s; the list is unchanged",
			l.name, cli.Plural(current.Size, "row"), cli.Plural(len(keys), "key"))
	}
	return nil
}

func (l *namedList) show(ctx context.Context) error {
	out := l.NewTable("KEY", "VALUES")
	page := func(size uint32, token string) ([]*appv1.ListRow, string, error) {
		req := &appv1.GetListRowsRequest{App: l.app, List: l.name, Find: l.find, PageSize: size, PageToken: token}
		r, err := appv1.NewAppServiceClient(l.conn).GetListRows(ctx, req)
		return r.GetRows(), r.GetNextPageToken(), err
	}
	return cli.PrintPages(out, l.limit, "row", page, func(row *appv1.ListRow) error {
		return out.Item(appjson.ListRow(row), row.Key, valuesText(row.Json))
	})
}

func valuesText(object string) string {
	if object == "{}" {
		return cli.Dash("")
	}
	return object
}
