package grain

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// maxPayload is how much of standard input is read as an event or a question.
const maxPayload = 4 << 20

// ask holds the flags of `granary ask`.
type ask struct {
	id, source string
	wait       time.Duration
}

func askCommand(a *cli.App) *cobra.Command {
	t, k := &cli.Target{}, ask{}
	cmd := &cobra.Command{
		Use:   "ask KIND/KEY TYPE [JSON|-]",
		Short: "Publish one event and wait for the reply",
		Long: `Publishes one event and waits for the reply, which the grain may defer to a later turn of any grain.
The payload defaults to {}; - reads it from standard input. "granary kind show" lists the event types.

Repeating an ask with the same --id returns the same reply without publishing again. After a timeout, the error
shows the id to retry with.

JSON output: grain, id, seq, position, duplicate and, if there is a reply, replyType and reply.`,
		Example: `  granary ask account/42 Authorize '{"transactionId":"tx-1","merchant":"7","amountCents":"1250"}'
  granary ask account/42 Authorize --id tx-2 --wait 1m - < payload.json`,
		Args:              grainAndType,
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			if k.wait <= 0 || k.wait > 5*time.Minute {
				return cli.Usage(cmd, "%s: --wait must be greater than 0s and at most 5m", cmd.CommandPath())
			}
			payload, err := readPayload(a, cmd, args)
			if err != nil {
				return err
			}
			fresh := k.id == ""
			if fresh {
				k.id = newAskID()
			}
			event := &granaryv1.Event{Grain: args[0], Type: args[1], Id: k.id, Source: k.source,
				Payload: &granaryv1.Event_Json{Json: payload}}
			return sendAsk(cmd.Context(), a, t, event, k.wait, fresh)
		},
	}
	t.AddTo(cmd)
	cmd.Flags().StringVar(&k.id, "id", "", "event `id`, for deduplication (default: random)")
	cmd.Flags().StringVar(&k.source, "source", "", "event `source`, which scopes the id")
	cmd.Flags().DurationVar(&k.wait, "wait", 10*time.Second, "how long to wait for the reply, at most 5m")
	return cmd
}

func newAskID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// grainAndType are the arguments KIND/KEY TYPE [JSON|-].
func grainAndType(cmd *cobra.Command, args []string) error {
	if len(args) < 2 || len(args) > 3 {
		return cli.Usage(cmd, "%s takes KIND/KEY, TYPE and an optional JSON payload; got %s", cmd.CommandPath(),
			cli.Plural(len(args), "argument"))
	}
	return oneGrain(cmd, args[:1])
}

// readPayload is the third argument of a command.
func readPayload(a *cli.App, cmd *cobra.Command, args []string) (*structpb.Struct, error) {
	text := []byte("{}")
	if len(args) == 3 {
		text = []byte(args[2])
	}
	if string(text) == "-" {
		var err error
		if text, err = charset.ReadAll(a.In, maxPayload); err != nil {
			return nil, cli.Fail(cmd.CommandPath()+" --help", "%s: standard input: %w", cmd.CommandPath(), err)
		}
		if len(text) > maxPayload {
			return nil, cli.Usage(cmd, "%s: standard input is larger than %d bytes", cmd.CommandPath(), maxPayload)
		}
	}
	out := &structpb.Struct{}
	if err := out.UnmarshalJSON(text); err != nil {
		shown := cli.ShellQuote(cli.Plain(cli.Clip(string(text), 61)))
		if !json.Valid(text) {
			return nil, cli.Usage(cmd, "%s: %s is not valid JSON", cmd.CommandPath(), shown)
		}
		return nil, cli.Usage(cmd, "%s: %s is not a JSON object", cmd.CommandPath(), shown)
	}
	return out, nil
}

// askJSON is the form of a reply under -o json.
type askJSON struct {
	Grain     string          `json:"grain"`
	ID        string          `json:"id"`
	Seq       uint64          `json:"seq"`
	Position  string          `json:"position"`
	Duplicate bool            `json:"duplicate"`
	ReplyType string          `json:"replyType,omitempty"`
	Reply     json.RawMessage `json:"reply,omitempty"`
}

// sendAsk asks, and again with the same id while it may wait and the node was there. fresh tells that nobody can have
// asked with the id before.
func sendAsk(ctx context.Context, a *cli.App, t *cli.Target, event *granaryv1.Event, wait time.Duration,
	fresh bool) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, wait+conn.Timeout)
	defer cancel()
	var got *granaryv1.AskResponse
	begun, left := time.Now(), wait
	for patience := (retry.Backoff{Within: wait}); ; left = max(wait-time.Since(begun), time.Millisecond) {
		got, err = granaryv1.NewEventServiceClient(conn).
			Ask(ctx, &granaryv1.AskRequest{Event: event, Wait: durationpb.New(left)})
		if !conn.MayBeBack(err) || !patience.Wait(ctx, rpcretry.Delay(status.Convert(err).Proto())) {
			break
		}
	}
	if err != nil {
		return askFailure(conn, event, err)
	}
	r := got.GetResult()
	r.Duplicate = r.Duplicate && !fresh
	if a.JSON() {
		out := askJSON{Grain: event.GetGrain(), ID: event.GetId(), Seq: r.GetSeq(), Position: r.GetPosition(),
			Duplicate: r.GetDuplicate()}
		if got.GetReply() != nil {
			out.ReplyType, out.Reply = typeName(got.GetReply().GetTypeUrl()), cli.Object(got.GetJson())
		}
		return a.PrintJSON(out)
	}
	fmt.Fprintf(a.Out, "%s  %s\n", a.Screen.Out.Bold("seq   "),
		fmt.Sprint(r.GetSeq())+map[bool]string{true: " (duplicate)"}[r.GetDuplicate()])
	if got.GetReply() == nil {
		_, err = fmt.Fprintf(a.Out, "%s  none\n", a.Screen.Out.Bold("reply "))
		return err
	}
	return showReply(a, "reply ", typeName(got.GetReply().GetTypeUrl()), got.GetJson())
}

// showReply shows a message to a person.
func showReply(a *cli.App, what, typ string, msg *structpb.Struct) error {
	fmt.Fprintf(a.Out, "%s  %s\n", a.Screen.Out.Bold(what), cli.Plain(typ))
	return a.PrintJSON(cli.Object(msg))
}

// askFailure says how to ask again without publishing again.
func askFailure(n *cli.Conn, event *granaryv1.Event, err error) error {
	f := n.Failure("ask "+event.GetGrain(), err)
	grain := cli.ShellQuote(event.GetGrain())
	switch f.Reason {
	case "REJECTED":
		f.Next = "granary grain history " + grain
	case cli.DeadLettered:
		if seq, err := strconv.ParseUint(f.Values["seq"], 10, 64); err == nil {
			f.Next = "granary deadletter show " + letterName{event.GetGrain(), seq}.arguments()
		}
	case "INVALID_PAYLOAD":
		kind, _, _ := cutGrain(event.GetGrain())
		f.Next = "granary kind show " + cli.ShellQuote(kind)
	}
	if f.HasCode(codes.DeadlineExceeded) || f.HasCode(codes.Unavailable) || f.HasCode(codes.ResourceExhausted) {
		again := "retry with --id " + cli.ShellQuote(event.GetId()) + "; the event is applied at most once"
		if f.Exit == cli.ExitUnreachable {
			again = f.Next + "; then " + again
		}
		f.Next = again
	}
	return f
}
