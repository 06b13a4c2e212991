package grain

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// kindCommand is `granary kind`.
func kindCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:     "kind",
		Short:   "Inspect grain kinds and rebuild their states",
		Example: "  granary kind ls\n  granary kind show account",
	}, kindListCommand(a, t), kindShowCommand(a, t), kindRebuildCommand(a, t))
}

// kindJSON is the form of a kind under -o json.
type kindJSON struct {
	Name        string          `json:"name"`
	Version     uint32          `json:"version"`
	Earlier     []uint32        `json:"earlierVersions,omitempty"`
	Description string          `json:"description"`
	State       string          `json:"state"`
	IDWindow    string          `json:"idWindow"`
	Events      []eventTypeJSON `json:"events"`
	Queries     []queryTypeJSON `json:"queries,omitempty"`
	Streams     []string        `json:"streams,omitempty"`

	Stateless         bool `json:"stateless,omitempty"`
	IgnoreUnknownJSON bool `json:"ignoreUnknownJson,omitempty"`
}

type queryTypeJSON struct {
	eventTypeJSON
	Reply string `json:"reply"`
}

type eventTypeJSON struct {
	Name    string          `json:"name"`
	Fields  []fieldJSON     `json:"fields"`
	Example json.RawMessage `json:"example,omitempty"`

	ExternalTypes []string `json:"externalTypes,omitempty"`
	AdminOnly     bool     `json:"adminOnly,omitempty"`
}

type fieldJSON struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

func kindOf(k *granaryv1.Kind) kindJSON {
	out := kindJSON{
		Name: k.GetName(), Version: k.GetVersion(), Earlier: k.GetEarlierVersions(), Description: k.GetDescription(),
		State:    k.GetState(),
		IDWindow: k.GetIdWindow().AsDuration().String(), Events: []eventTypeJSON{},
		Stateless: k.GetStateless(), IgnoreUnknownJSON: k.GetIgnoreUnknownJson(),
	}
	for _, e := range k.GetEvents() {
		event := typeOf(e.GetName(), e.GetFields(), e.GetExample())
		event.ExternalTypes, event.AdminOnly = e.GetExternalTypes(), e.GetAdminOnly()
		out.Events = append(out.Events, event)
	}
	for _, q := range k.GetQueries() {
		out.Queries = append(out.Queries, queryTypeJSON{typeOf(q.GetName(), q.GetFields(), q.GetExample()), q.GetReply()})
	}
	out.Streams = k.GetStreams()
	return out
}

func typeOf(name string, fields []*granaryv1.Field, example string) eventTypeJSON {
	out := eventTypeJSON{Name: name, Fields: []fieldJSON{}}
	for _, f := range fields {
		out.Fields = append(out.Fields, fieldJSON{f.GetName(), f.GetType()})
	}
	if json.Valid([]byte(example)) {
		out.Example = json.RawMessage(example)
	}
	return out
}

func kindListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List kinds",
		Long: `Lists the kinds that the node runs. Without --all, the table leaves out the built-in samples and helpers that
have no grains.

JSON output, one object per line for every kind: as for "granary kind show".`,
		Example: "  granary kind ls",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return listKinds(cmd.Context(), a, t, all || a.JSON())
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "include the unused samples and helpers")
	return cmd
}

func listKinds(ctx context.Context, a *cli.App, t *cli.Target, all bool) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	kinds, err := cli.FetchKinds(ctx, conn.Call("kind ls"))
	table := a.NewTable("KIND", ">VERSION", "EVENTS", "DESCRIPTION")
	hidden := 0
	for _, k := range kinds {
		if !all && cli.IsUnusedSample(ctx, conn.Call("kind ls"), k) {
			hidden++
			continue
		}
		err = cmp.Or(err, table.Item(kindOf(k), k.GetName(), fmt.Sprint(k.GetVersion()), eventNames(k), k.GetDescription()))
	}
	err = cmp.Or(err, table.Flush())
	if hidden > 0 {
		fmt.Fprintf(a.Err, "--all also lists %s\n", cli.Plural(hidden, "unused sample or helper kind"))
	}
	return err
}

func eventNames(k *granaryv1.Kind) string {
	var names []string
	for _, e := range k.GetEvents() {
		names = append(names, cli.LastPart(e.GetName()))
	}
	return strings.Join(names, ", ")
}

func kindShowCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "show KIND",
		Short: "Show a kind's events and queries, with examples",
		Long: `Shows a kind's state type, events and queries, with their fields and example commands.

JSON output: name, version, description, state, idWindow (the deduplication window), events (name, fields,
example) and, if any, earlierVersions, queries (like events, plus reply) and streams.`,
		Example: "  granary kind show account",
		Args:    cli.ExactArgs(1, "one kind, for example account"),
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return cli.KindNames(cmd.Context(), t.For(cmd), ""), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return showKind(cmd.Context(), a, t, args[0])
		},
	}
}

func showKind(ctx context.Context, a *cli.App, t *cli.Target, name string) error {
	got, err := granaryv1.NewKindServiceClient(t.Call("kind show "+name)).
		Describe(ctx, &granaryv1.DescribeRequest{Kind: name})
	if err != nil {
		f := cli.AsFailure(err)
		if f.HasCode(codes.NotFound) {
			f.Next = "granary kind ls"
		}
		return f
	}
	k := kindOf(got.GetKind())
	if a.JSON() {
		return a.PrintJSON(k)
	}
	return describeKind(a, k, t)
}

// describeKind shows a kind to a person.
func describeKind(a *cli.App, k kindJSON, t *cli.Target) error {
	bold := a.Screen.Out.Bold
	earlier := ""
	if len(k.Earlier) > 0 {
		earlier = fmt.Sprintf(" (earlier versions: %s)",
			strings.ReplaceAll(strings.Trim(fmt.Sprint(k.Earlier), "[]"), " ", ", "))
	}
	fmt.Fprintf(a.Out, "%s version %d%s: %s\n", bold(cli.Plain(k.Name)), k.Version, earlier, cli.Plain(k.Description))
	state := "state " + cli.Plain(k.State)
	if k.Stateless {
		state = "stateless"
	}
	fmt.Fprintf(a.Out, "%s, deduplication window %s\n", state, k.IDWindow)
	if command := map[string]string{app.EntityKind: "send", app.ActorKind: "call"}[k.Name]; command != "" {
		_, err := fmt.Fprintln(a.Out, "its events cannot be published; use granary app", command)
		return err
	}
	if k.IgnoreUnknownJSON {
		fmt.Fprintln(a.Out, "ignores unknown JSON fields in events")
	}
	if len(k.Streams) > 0 {
		fmt.Fprintf(a.Out, "publishes to %s\n", cli.Plain(strings.Join(k.Streams, ", ")))
	}
	fields := func(fields []fieldJSON) {
		width := 0
		for _, f := range fields {
			width = max(width, len(f.Name))
		}
		for _, f := range fields {
			fmt.Fprintf(a.Out, "  %-*s  %s\n", width, cli.Plain(f.Name), cli.Plain(f.Type))
		}
	}
	for _, e := range k.Events {
		fmt.Fprintf(a.Out, "\n%s\n", bold(cli.Plain(e.Name)))
		if len(e.ExternalTypes) > 0 {
			fmt.Fprintf(a.Out, "  also accepted as %s\n", cli.Plain(strings.Join(e.ExternalTypes, ", ")))
		}
		if e.AdminOnly {
			fmt.Fprintln(a.Out, "  needs the admin role")
		}
		fields(e.Fields)
		if e.Example != nil {
			fmt.Fprintf(a.Out, "  %s\n", cli.ExampleLine(k.Name+"/1", e.Name, e.Example, t.Addresses[0]))
		}
	}
	for _, q := range k.Queries {
		fmt.Fprintf(a.Out, "\n%s (query, returns %s)\n", bold(cli.Plain(q.Name)), cli.Plain(q.Reply))
		fields(q.Fields)
		if q.Example != nil {
			fmt.Fprintf(a.Out, "  %s\n", cli.QueryExample(k.Name+"/1", q.Name, q.Example, t.Addresses[0]))
		}
	}
	return nil
}
