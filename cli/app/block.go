package app

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const listHelp = `

NAME is an entity of a decided event, one of its roles, or a string, int or bool field. A blocked entity matches in all
its roles, and an allowed one only in the first among the event's owners. A key has one entry, which replaces its
earlier one, except for a block that ends later. If an event has a blocked and an allowed key, it is blocked. A key
such as 203.0.113.0/24 covers that range. The command returns once every node uses the change.

JSON output: changed, the number of keys whose entry was added, changed or removed; kept, that of longer blocks.`

// addressLike also matches wildcards, spans and leading zeros, which no list reads as addresses.
var addressLike = regexp.MustCompile(`^(?:(?:\d{1,3}\.){1,3}\*|(?:\d{1,3}\.){3}\d{1,3}(?:$|[\s,-]|/\d\d?$))`)

func blockCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return changeListsCommand(a, t, appv1.ListAction_LIST_ACTION_BLOCK, &cobra.Command{
		Short: "Put keys on an app's block list",
		Long:  `Gives the events of some keys the outcome "blocked" of the app file, whatever the rules say.`,
		Example: `  granary app block payments card c1 c2 --for 24h
  granary app block payments device --from devices.txt
  granary app block payments card --from chargebacks.csv --column "Card No"`,
	})
}

func allowCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return changeListsCommand(a, t, appv1.ListAction_LIST_ACTION_ALLOW, &cobra.Command{
		Short:   "Put keys on an app's allow list",
		Long:    `Gives the events of some keys the outcome "allowed" of the app file, whatever the rules say.`,
		Example: "  granary app allow payments card c1 --for 7d",
	})
}

func unlistCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return changeListsCommand(a, t, appv1.ListAction_LIST_ACTION_UNLIST, &cobra.Command{
		Short:   "Take keys off an app's block or allow list",
		Long:    "Removes the entries of some keys, also those of a name that the app no longer has.",
		Example: "  granary app unlist payments card c1",
	})
}

// listChange is one run of "granary app block", "allow" or "unlist".
type listChange struct {
	*cli.App
	target *cli.Target
	req    *appv1.ChangeListsRequest
	verb   string

	from, column string
	literal      bool
	file         datafile.Flags
}

func changeListsCommand(a *cli.App, t *cli.Target, action appv1.ListAction, cmd *cobra.Command) *cobra.Command {
	c := &listChange{App: a, target: t, req: &appv1.ChangeListsRequest{Action: action},
		verb: cli.EnumName(action.String(), "LIST_ACTION_")}
	cmd.Use, cmd.Long = c.verb+" APP NAME [KEY...]", cmd.Long+listHelp
	cmd.Args = argsBetween(2, math.MaxInt, "an app, an entity or field, and keys")
	cmd.ValidArgsFunction = Complete(t, entityNames)
	cmd.RunE = c.run
	f := cmd.Flags()
	f.StringVar(&c.from, "from", "", "`file` with one key on each line; - is standard input")
	f.StringVar(&c.column, "column", "", "read the keys from this `column` of a CSV, JSON, xlsx or Parquet file")
	if !c.unlists() {
		f.Var(cli.DurationFlag(&c.req.Duration), "for", "how long the entries last (default: until unlisted)")
		f.BoolVar(&c.req.Shorten, "shorten", false, "also replace blocks that end later")
		f.BoolVar(&c.literal, "literal", false, "accept keys that look mistaken, such as 203.0.113.*, as plain text")
	}
	c.file.AddFileFlags(cmd)
	return cmd
}

func (c *listChange) unlists() bool { return c.req.Action == appv1.ListAction_LIST_ACTION_UNLIST }

func (c *listChange) run(cmd *cobra.Command, args []string) error {
	ctx, req := cmd.Context(), c.req
	req.App, req.Name, req.Keys = args[0], args[1], args[2:]
	saved, err := c.readFile(ctx)
	switch {
	case err != nil:
	case saved != nil:
		return loadSaved(ctx, c.App, c.target, req.App, saved)
	case c.from == "" && c.column != "":
		err = cli.Usage(cmd, "--column needs --from FILE")
	case len(req.Keys) == 0:
		err = cli.Usage(cmd, "no keys; give them as arguments, or in the file of --from")
	case !c.unlists() && !c.literal:
		err = checkKeys(req.Name, req.Keys)
	}
	if err != nil {
		return err
	}
	conn := c.target.For(cmd)
	r, err := appv1.NewAppServiceClient(conn).ChangeLists(ctx, req)
	if err != nil {
		return err
	}
	if req.Action == appv1.ListAction_LIST_ACTION_BLOCK && !c.JSON() {
		status, _ := fetch(ctx, conn, req.App) // the change has succeeded
		warnOfBlocked(c.App, status.GetActive().GetSpec())
		warnOfUnknownItems(ctx, c.App, conn, status.GetActive().GetSpec(), req)
	}
	if req.Action == appv1.ListAction_LIST_ACTION_ALLOW && !c.JSON() {
		status, _ := fetch(ctx, conn, req.App)
		printAllowedRoles(c.App, status, req.Name)
	}
	return printListChange(c.App, c.verb, len(req.Keys), r)
}

// readFile adds the keys of --from to the request, or returns saved entries, which have their own expiries.
func (c *listChange) readFile(ctx context.Context) ([]savedEntry, error) {
	if c.from == "" {
		return nil, nil
	}
	in, err := datafile.Open(c.App, c.from, &c.file)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	saved, err := readSaved(in)
	isOther := func(e savedEntry) bool { return e.name != c.req.Name || e.list != c.verb }
	switch {
	case err != nil:
		return nil, err
	case saved == nil:
		return nil, c.readKeys(ctx, in)
	case c.file.Where != nil:
	case c.unlists():
		for _, e := range onlyNamed(saved, c.req.Name) {
			c.req.Keys = append(c.req.Keys, e.key)
		}
		return nil, nil
	case !slices.ContainsFunc(saved, isOther) && len(c.req.Keys) == 0 && c.req.Duration == nil && !c.req.Shorten:
		return saved, nil
	}
	return nil, cli.Fail(fmt.Sprintf("load them as they were saved with: granary app lists %s --from %s", c.req.App,
		cli.ShellQuote(c.from)), "%s has saved entries, whose list, name or expiry this command would change", in.Name)
}

func printListChange(a *cli.App, verb string, keys int, r *appv1.ChangeListsResponse) error {
	result := map[string]uint32{"changed": r.Changed}
	text := verb + "ed " + cli.Plural(r.Changed, "key")
	if same := keys - int(r.Changed+r.Kept); same > 0 {
		text += " (" + cli.Count(same) + " unchanged)"
	}
	if r.Kept > 0 {
		result["kept"] = r.Kept
		text += "; kept " + cli.Plural(r.Kept, "longer block") + ", which --shorten would replace"
	}
	return a.Result(result, text)
}

// readKeys reads the keys of an entity or field from a column of a data file, or without one from each line.
func (c *listChange) readKeys(ctx context.Context, in *datafile.File) error {
	if c.column != "" {
		err := datafile.AssignField(c.file.Map, dataset.ListKeyField+"="+c.column)
		if err != nil {
			return err
		}
	}
	if c.file.Null == nil {
		c.file.Null = []string{""} // an event can have the key NULL
	}
	name := c.req.Name
	list := dataset.KeyList{
		Aliases: []string{name}, Headers: []string{name, name + "id", "id", dataset.ListKeyField},
		SkipEmpty: true, MaxKeys: listkind.MaxListed,
		Take: func(key string, _ *tabular.Row, _ []*tabular.Column) { c.req.Keys = append(c.req.Keys, key) },
	}
	return readKeyList(ctx, c.App, in, list, &c.file)
}

// checkKeys refuses a key that is valid, because a field may hold any text, but would not match what was meant.
func checkKeys(name string, keys []string) error {
	refuse := func(key, problem, remedy string) error {
		return cli.Fail(remedy+", or pass --literal if events have exactly this text",
			"the key %q %s; the lists are unchanged", excerpt.Of(key), problem)
	}
	others := slices.DeleteFunc(slices.Clone(keys), table.IsAddress)
	amongAddresses := 2*len(others) <= len(keys)
	for _, key := range keys {
		socket, err := netip.ParseAddrPort(key)
		switch {
		case err == nil:
			return refuse(key, "would match only with that port", "write "+socket.Addr().String())
		case strings.HasPrefix(key, name+"/"):
			return refuse(key, "starts with its name, as the rows of block_list do", "save entries with granary app lists")
		case (amongAddresses || addressLike.MatchString(key)) && !table.IsAddress(key):
			return refuse(key, "would match no address", "write an address as 203.0.113.7 and a range as 203.0.113.0/24")
		}
	}
	return nil
}

// warnOfBlocked covers an app with outcomes of its own, whose callers would not know the default one for a blocked key.
func warnOfBlocked(a *cli.App, s *appv1.Spec) {
	for _, d := range s.GetDecide() {
		gives := func(r *appv1.RuleSpec) bool { return r.Then == d.Blocked }
		if d.Blocked == spec.DefaultBlocked && d.Otherwise != d.Blocked && !slices.ContainsFunc(d.Rules, gives) {
			fmt.Fprintf(a.Err, "warning: a blocked %s gets the outcome %s, which no rule gives; \"blocked\" under decide "+
				"sets another\n", d.Name, d.Blocked)
		}
	}
}

// printAllowedRoles says in which role the allowed keys of an entity match, if it has several. The app may be nil.
func printAllowedRoles(a *cli.App, app *appv1.App, name string) {
	s := app.GetActive().GetSpec()
	entity := spec.Find(s.GetEntities(), name)
	if len(entity.GetRoles()) < 2 {
		return
	}
	for _, owners := range app.Owners {
		if spec.Index(s.Decide, owners.Event) < 0 {
			continue
		}
		roles := spec.Roles(spec.Find(s.Events, owners.Event), entity)
		if len(roles) > 0 {
			fmt.Fprintf(a.Err, "in %s events, the %s is allowed only as %s; to allow another role, give its name\n",
				owners.Event, name, roles[plan.DecidingRole(roles, owners)].Name)
		}
	}
}

func listsCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use:   "lists APP [NAME]",
		Short: "Show or load an app's blocked and allowed keys",
		Long: `Lists the blocked and allowed keys of an app, or those of one entity or field. An entry is unused if no decided
event of the active version can have its key.

With --from, it loads such output, a table or JSON, into the app instead. Each key gets its saved name, list and expiry.
Expired and unused entries are skipped, and the app's other entries stay.

JSON output, one object per line: name, key, list (block or allow), expireTime, unused.`,
		Example: `  granary app lists payments
  granary app lists payments -o json > lists.json
  granary app lists checkout --from lists.json`,
		Args:              argsBetween(1, 2, "an app and optionally an entity or field"),
		ValidArgsFunction: Complete(t, entityNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := append(args, "")[1]
			if cmd.Flags().Changed("from") {
				return loadSavedFile(cmd, a, t, args[0], name, from)
			}
			out := a.NewTable("NAME", "KEY", "LIST", "EXPIRES")
			page := func(size uint32, token string) ([]*appv1.ListEntry, string, error) {
				req := &appv1.GetListsRequest{App: args[0], Name: name, PageSize: size, PageToken: token}
				r, err := appv1.NewAppServiceClient(t.For(cmd)).GetLists(cmd.Context(), req)
				return r.GetEntries(), r.GetNextPageToken(), err
			}
			return cli.PrintPages(out, 0, "listed key", page, func(e *appv1.ListEntry) error {
				list := appjson.ListOf(e)
				if e.Unused {
					list += " (unused)"
				}
				return out.Item(appjson.ListEntry(e), e.Name, tableKey(e.Key), list, cli.ExpiryText(e.ExpireTime))
			})
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "load the entries that this command saved to a `file`; - is standard input")
	return cmd
}
