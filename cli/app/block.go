package app

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const listHelp = `

NAME is an entity of a decided event in all its roles, one role, or a string, int or bool field. A key has one entry,
which replaces its earlier one, except for a block that ends later. If an event has a blocked and an allowed key, it is
blocked. A key such as 203.0.113.0/24 covers that range. The command returns once every node uses the change.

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

func changeListsCommand(a *cli.App, t *cli.Target, action appv1.ListAction, cmd *cobra.Command) *cobra.Command {
	var from, column string
	var file datafile.Flags
	req, verb := &appv1.ChangeListsRequest{Action: action}, cli.EnumName(action.String(), "LIST_ACTION_")
	cmd.Use, cmd.Long = verb+" APP NAME [KEY...]", cmd.Long+listHelp
	cmd.Args = argsBetween(2, math.MaxInt, "an app, an entity or field, and keys")
	cmd.ValidArgsFunction = Complete(t, entityNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req.App, req.Name, req.Keys = args[0], args[1], args[2:]
		if from != "" {
			keys, err := readKeys(cmd.Context(), a, from, req.Name, column, &file)
			if err != nil {
				return err
			}
			req.Keys = append(req.Keys, keys...)
		}
		if from == "" && column != "" {
			return cli.Usage(cmd, "--column needs --from FILE")
		} else if len(req.Keys) == 0 {
			return cli.Usage(cmd, "no keys; give them as arguments, or in the file of --from")
		}
		r, err := appv1.NewAppServiceClient(t.For(cmd)).ChangeLists(cmd.Context(), req)
		if err != nil {
			return err
		}
		if action != appv1.ListAction_LIST_ACTION_UNLIST {
			warnOfNonAddresses(a, req.Keys)
		}
		if action == appv1.ListAction_LIST_ACTION_BLOCK && !a.JSON() {
			warnOfPorts(a, req.Keys)
			status, _ := fetch(cmd.Context(), t.For(cmd), req.App) // the change has succeeded
			warnOfBlocked(a, status.GetActive().GetSpec())
			warnOfUnknownItems(cmd.Context(), a, t.For(cmd), status.GetActive().GetSpec(), req)
		}
		return printListChange(a, verb, len(req.Keys), r)
	}
	cmd.Flags().StringVar(&from, "from", "", "`file` with one key on each line; - is standard input")
	cmd.Flags().StringVar(&column, "column", "", "read the keys from this `column` of a CSV, JSON, xlsx or Parquet file")
	if action != appv1.ListAction_LIST_ACTION_UNLIST {
		cmd.Flags().Var(cli.DurationFlag(&req.Duration), "for", "how long the entries last (default: until unlisted)")
		cmd.Flags().BoolVar(&req.Shorten, "shorten", false, "also replace blocks that end later")
	}
	file.AddFileFlags(cmd)
	return cmd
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
func readKeys(ctx context.Context, a *cli.App, path, name, column string, flags *datafile.Flags,
) (keys []string, err error) {
	if column != "" {
		err = datafile.AssignField(flags.Map, dataset.ListKeyField+"="+column)
	}
	if err != nil {
		return nil, err
	}
	if flags.Null == nil {
		flags.Null = []string{""} // an event can have the key NULL
	}
	list := dataset.KeyList{
		Aliases: []string{name}, Headers: []string{name, name + "id", "id", dataset.ListKeyField},
		SkipEmpty: true, MaxKeys: listkind.MaxListed,
		Take: func(key string, _ *tabular.Row, _ []*tabular.Column) { keys = append(keys, key) },
	}
	err = readKeyList(ctx, a, path, list, flags)
	return keys, err
}

// warnOfNonAddresses names a key that looks like an address or is among addresses, but is none. The key is valid,
// because a field may hold any text.
func warnOfNonAddresses(a *cli.App, keys []string) {
	suspects := slices.DeleteFunc(slices.Clone(keys), table.IsAddress)
	if 2*len(suspects) > len(keys) {
		suspects = slices.DeleteFunc(suspects, func(key string) bool { return !addressLike.MatchString(key) })
	}
	if len(suspects) > 0 {
		fmt.Fprintf(a.Err, "warning: %s, such as %q, will match no address; write an address as 203.0.113.7, and a range "+
			"as 203.0.113.0/24\n", cli.Plural(len(suspects), "key"), suspects[0])
	}
}

// warnOfPorts covers an address that was copied from a log. The key is valid, because a field may hold endpoints.
func warnOfPorts(a *cli.App, keys []string) {
	for _, key := range keys {
		socket, err := netip.ParseAddrPort(key)
		if err == nil {
			fmt.Fprintf(a.Err, "warning: %q matches only with that port; to cover the address, block %q\n", key, socket.Addr())
			return
		}
	}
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

func listsCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "lists APP [NAME]",
		Short: "Show an app's blocked and allowed keys",
		Long: `Lists the blocked and allowed keys of an app, or those of one entity or field. An entry is unused if no decided
event of the active version can have its key.

JSON output, one object per line: name, key, list (block or allow), expireTime, unused.`,
		Example:           "  granary app lists payments",
		Args:              argsBetween(1, 2, "an app and optionally an entity or field"),
		ValidArgsFunction: Complete(t, entityNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			out := a.NewTable("NAME", "KEY", "LIST", "EXPIRES")
			page := func(size uint32, token string) ([]*appv1.ListEntry, string, error) {
				req := &appv1.GetListsRequest{App: args[0], Name: append(args, "")[1], PageSize: size, PageToken: token}
				r, err := appv1.NewAppServiceClient(t.For(cmd)).GetLists(cmd.Context(), req)
				return r.GetEntries(), r.GetNextPageToken(), err
			}
			return cli.PrintPages(out, 0, "listed key", page, func(e *appv1.ListEntry) error {
				list := appjson.ListOf(e)
				if e.Unused {
					list += " (unused)"
				}
				return out.Item(appjson.ListEntry(e), e.Name, e.Key, list, cli.ExpiryText(e.ExpireTime))
			})
		},
	}
}
