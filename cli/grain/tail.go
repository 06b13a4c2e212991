package grain

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// positionEvery is how often at most -o json tells the position while items come.
const positionEvery = time.Second

// tail holds the flags of `granary tail`.
type tail struct {
	from      string
	types     []string
	untilLive bool
}

func tailCommand(a *cli.App) *cobra.Command {
	t, o := &cli.Target{}, &tail{}
	cmd := &cobra.Command{
		Use:   "tail STREAM|KIND[/PREFIX]",
		Short: "Show a live feed of a stream or a kind's events",
		Long: `Prints a stream's messages or a kind's records as they commit, each once and in order per grain.
PREFIX filters by grain key. A stream takes precedence over a kind of the same name. The command reconnects
automatically, and prints a resume position to standard error on exit.

JSON output, one object per line: an item has grain and either record (as for "granary grain history") or message
(stream, seq, position, effect, time, type, payload). A checkpoint has position, which resumes after the items
printed so far, and live, which is true once the live feed has caught up. A deleted grain appears as a record
with the outcome "deleted".`,
		Example: `  granary tail fraud.alerts
  granary tail account/4 --type Charged --from beginning --until-live`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" || args[0][0] == '/' {
				return cli.Usage(cmd, "%s takes one stream or kind, for example fraud.alerts or account/4",
					cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			streams, _ := streamNames(cmd.Context(), t.For(cmd))
			return append(streams, cli.KindNames(cmd.Context(), t.For(cmd), "")...), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return runTail(cmd.Context(), a, t, args[0], o)
		},
	}
	t.AddTo(cmd)
	cmd.Flags().StringVar(&o.from, "from", "now", "where to start: beginning, now, or a resume `position`")
	cmd.Flags().StringArrayVar(&o.types, "type", nil,
		"show only this message `type`, by full or short name; may be repeated")
	cmd.Flags().BoolVar(&o.untilLive, "until-live", false, "exit after catching up")
	return cmd
}

func streamNames(ctx context.Context, conn grpc.ClientConnInterface) ([]string, error) {
	got, err := granaryv1.NewStreamServiceClient(conn).List(ctx, &granaryv1.StreamServiceListRequest{})
	var names []string
	for _, s := range got.GetStreams() {
		names = append(names, s.GetName())
	}
	if err == nil { // a node of the first release has no topics
		topics, _ := messagingv1.NewTopicServiceClient(conn).ListTopics(ctx, &messagingv1.ListTopicsRequest{})
		for _, t := range topics.GetTopics() {
			names = append(names, t.GetName())
		}
	}
	return names, err
}

func runTail(ctx context.Context, a *cli.App, t *cli.Target, source string, o *tail) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	asked := "tail " + source
	req, err := tailRequest(ctx, conn, source, o)
	if err != nil {
		return err
	}
	sub := client.Subscribe(ctx, conn, req)
	defer sub.Close()
	sub.Retrying = func(err error, _ time.Duration) {
		fmt.Fprintf(a.Err, "%s; retrying until Ctrl-C\n", cli.Plain(conn.Failure(asked, err).Problem))
	}
	show := &tailOutput{a: a, out: bufio.NewWriter(a.Out)}
	for err == nil {
		var response *granaryv1.SubscribeResponse
		if response, err = sub.Next(); err == nil {
			err = show.response(response)
		}
	}
	if errors.Is(err, io.EOF) || ctx.Err() != nil {
		err = nil
	}
	if position := sub.Position(); position != "" && show.failed == nil {
		if a.JSON() {
			show.failed = show.position(position)
		} else {
			fmt.Fprintf(a.Err, "to resume: granary tail %s --from %s\n", cli.Plain(source), position)
		}
	}
	switch {
	case show.failed != nil:
		return show.failed
	case err != nil:
		f := conn.Failure(asked, err)
		if kind := req.GetKind(); kind != "" && f.Reason == cli.UnknownEventType {
			f.Next = "granary kind show " + kind
		}
		return f
	}
	return nil
}

// tailRequest asks the node whether the source is a stream or a kind.
func tailRequest(ctx context.Context, conn *cli.Conn, source string, o *tail) (*granaryv1.SubscribeRequest, error) {
	call := conn.Call("tail " + source)
	name, prefix, _ := strings.Cut(source, "/")
	streams, err := streamNames(ctx, call)
	if err != nil {
		return nil, err
	}
	req := &granaryv1.SubscribeRequest{KeyPrefix: prefix, Types: o.types, UntilLive: o.untilLive,
		Format: granaryv1.StateFormat_STATE_FORMAT_JSON}
	kinds := cli.KindNames(ctx, call, "")
	switch {
	case slices.Contains(streams, name):
		req.Source = &granaryv1.SubscribeRequest_Stream{Stream: name}
	case slices.Contains(kinds, name):
		req.Source = &granaryv1.SubscribeRequest_Kind{Kind: name}
	default:
		return nil, cli.Fail("granary kind ls", "tail: the node at %s has no stream or kind %q; streams: %s; kinds: %s",
			conn.Target, name, cmp.Or(strings.Join(streams, ", "), "(none)"), strings.Join(kinds, ", "))
	}
	switch o.from {
	case "now":
		req.From = &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_NOW}
	case "beginning":
		req.From = &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}
	default:
		req.From = &granaryv1.SubscribeRequest_Position{Position: o.from}
	}
	return req, nil
}

// tailOutput shows items.
type tailOutput struct {
	a      *cli.App
	out    *bufio.Writer
	told   time.Time // when a position was told last
	last   string    // that one
	live   bool
	turned bool  // and that was not told
	failed error // of the output
}

// response shows what came, at once.
func (o *tailOutput) response(r *granaryv1.SubscribeResponse) error {
	if n := r.GetExpired(); n > 0 {
		fmt.Fprintf(o.a.Err, "warning: skipped %s past the stream's maximum age\n", cli.Plural(n, "message"))
	}
	for _, item := range r.GetItems() {
		if o.a.JSON() {
			o.json(itemOf(item))
		} else {
			o.line(itemLine(item))
		}
	}
	o.turned = o.turned || r.GetLive() != o.live
	o.live = r.GetLive()
	if o.a.JSON() && (o.turned || time.Since(o.told) >= positionEvery) {
		return o.position(r.GetPosition())
	}
	return o.flush()
}

func (o *tailOutput) flush() error {
	if err := o.out.Flush(); o.failed == nil {
		o.failed = err
	}
	return o.failed
}

func (o *tailOutput) line(text string) {
	if _, err := fmt.Fprintln(o.out, text); o.failed == nil {
		o.failed = err
	}
}

func (o *tailOutput) json(v any) {
	text, err := cli.JSONText(v, "")
	if err != nil {
		o.failed = err
		return
	}
	o.line(text)
}

func (o *tailOutput) position(position string) error {
	if position == o.last && !o.turned {
		return o.flush()
	}
	o.last, o.turned, o.told = position, false, time.Now()
	o.json(struct {
		Position string `json:"position"`
		Live     bool   `json:"live"`
	}{position, o.live})
	return o.flush()
}

// itemJSON is the form of an item under -o json.
type itemJSON struct {
	Grain   string             `json:"grain"`
	Record  *recordJSON        `json:"record,omitempty"`
	Message *streamMessageJSON `json:"message,omitempty"`
}

type streamMessageJSON struct {
	Stream   string          `json:"stream"`
	Seq      uint64          `json:"seq"`
	Position string          `json:"position"`
	Effect   uint32          `json:"effect"`
	Time     string          `json:"time"`
	Type     string          `json:"type"`
	Payload  json.RawMessage `json:"payload,omitempty"`
}

func itemOf(i *granaryv1.SubscribeItem) itemJSON {
	out := itemJSON{Grain: i.GetGrain()}
	if m := i.GetMessage(); m != nil {
		out.Message = &streamMessageJSON{Stream: m.GetStream(), Seq: m.GetSeq(), Position: m.GetPosition(),
			Effect: m.GetEffect(),
			Time:   cli.JSONTime(m.GetTime()), Type: m.GetType(), Payload: payloadOf(m.GetPayload())}
		return out
	}
	record := recordOf(i.GetRecord())
	out.Record = &record
	return out
}

// itemLine is an item as a line for people: time, grain, seq, type, what came of it, and the payload.
func itemLine(i *granaryv1.SubscribeItem) string {
	const most = 120
	if m := i.GetMessage(); m.GetType() == "granary.messaging.v1.Message" { // of a topic
		fields := m.GetPayload().GetFields()
		data, _ := base64.StdEncoding.DecodeString(fields["data"].GetStringValue())
		key := cmp.Or(fields["key"].GetStringValue(), "-")
		return cli.Plain(fmt.Sprintf("%s  %s  %s", cli.TimeText(m.GetTime()), key, cli.Clip(string(data), most)))
	}
	if m := i.GetMessage(); m != nil {
		payload := ""
		if m.GetPayload() != nil {
			payload = string(cli.Object(m.GetPayload()))
		}
		return cli.Plain(fmt.Sprintf("%s  %s #%d  %s  %s", cli.TimeText(m.GetTime()), i.GetGrain(), m.GetSeq(),
			cli.LastPart(m.GetType()), cli.Clip(payload, most)))
	}
	r := i.GetRecord()
	typ, outcome, payload := describeRecord(r, most)
	return cli.Plain(fmt.Sprintf("%s  %s #%d  %s  %s  %s", cli.TimeText(r.GetTime()), i.GetGrain(), r.GetSeq(), typ,
		outcome,
		cli.Clip(payload, most)))
}
