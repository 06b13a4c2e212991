package topic

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const consumePoll = 20 * time.Second

type consumeOptions struct {
	max, batch int
	wait       time.Duration
}

func consumeCommand(a *cli.App) *cobra.Command {
	t, o := &cli.Target{}, consumeOptions{}
	cmd := &cobra.Command{
		Use:   "consume NAME",
		Short: "Print and acknowledge a subscription's messages",
		Long: `Prints one payload per line, and acknowledges each batch after writing it. Messages from kinds are
printed as JSON, and tombstones as empty lines. It runs until Ctrl-C, --max or --wait. To take a few messages,
use --max: a pipe to head discards the rest of an acknowledged batch. To look at messages without taking them
from other consumers, use granary tail.

JSON output, one object per line: id, key, headers, time, attempt, grain, type, and one of text, json,
data (base64) or tombstone.`,
		Example: `  granary consume billing --max 10
  granary consume billing --wait 2s -o json`,
		Args: oneSubscription,
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.max < 0 || o.wait < 0 {
				return cli.Usage(cmd, "--max and --wait must not be negative")
			}
			if o.batch < 1 || o.batch > client.MaxBatchMessages {
				return cli.Usage(cmd, "--batch: want 1 to %d", client.MaxBatchMessages)
			}
			if !cmd.Flags().Changed("wait") {
				o.wait = math.MaxInt64
			}
			conns, err := t.DialSeveral(cmd.Context(), "consume", 1, (*cli.Target).DialCluster)
			if err != nil {
				return err
			}
			defer cli.CloseAll(conns)
			if err := consume(cmd.Context(), a, conns[0], args[0], o); err != nil {
				return conns[0].Failure("consume", err)
			}
			return nil
		},
	}
	t.AddTo(cmd)
	f := cmd.Flags()
	f.IntVar(&o.max, "max", 0, "exit after this `number` of messages")
	f.DurationVar(&o.wait, "wait", 0, "exit when no message arrives for this long")
	f.IntVar(&o.batch, "batch", 1000, "maximum `number` of messages to hold at a time")
	return cmd
}

func consume(ctx context.Context, a *cli.App, conn *cli.Conn, subscription string, o consumeOptions) error {
	consumer := client.NewConsumer(conn, subscription, client.ConsumerOptions{JSON: true, GiveUp: conn.Timeout})
	defer consumer.Close()
	for left, last := cmp.Or(o.max, math.MaxInt), time.Now(); left > 0; {
		wait := min(max(o.wait-time.Since(last), 0), consumePoll)
		batch, err := consumer.Pull(ctx, client.PullOptions{Max: min(left, o.batch), Wait: wait})
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case len(batch.Messages) > 0:
			if err := printAndAck(context.WithoutCancel(ctx), a, batch); err != nil {
				return err
			}
			left, last = left-len(batch.Messages), time.Now()
		case time.Since(last) >= o.wait:
			return nil
		}
	}
	return nil
}

func printAndAck(ctx context.Context, a *cli.App, batch *client.Batch) error {
	_, stop := batch.KeepAlive(ctx) // standard output may block
	defer stop()
	out := bufio.NewWriter(a.Out)
	for _, m := range batch.Messages {
		line, err := messageLine(a, viewOfMessage(m))
		if err != nil {
			return err
		}
		fmt.Fprintln(out, line)
	}
	if err := out.Flush(); err != nil {
		return err
	}
	if err := batch.Ack(ctx, batch.Messages...); !client.IsLeaseLost(err) {
		return err
	}
	fmt.Fprintf(a.Err, "the lease expired; %s will be delivered again\n", cli.Plural(len(batch.Messages), "message"))
	return nil
}

func messageLine(a *cli.App, v messageView) (string, error) {
	if a.JSON() {
		return cli.JSONText(v, "")
	}
	line := string(v.Data) + string(v.JSON)
	if v.Text != nil {
		line = *v.Text
	}
	if a.Screen.OutTerminal {
		line = cli.Plain(line)
	}
	return line, nil
}

// messageView is the JSON output of consume and the JSON input of topic publish.
type messageView struct {
	ID        string            `json:"id"`
	Key       string            `json:"key"`
	Headers   map[string]string `json:"headers,omitempty"`
	Time      string            `json:"time"`
	Attempt   uint32            `json:"attempt"`
	Grain     string            `json:"grain,omitempty"`
	Type      string            `json:"type,omitempty"`
	Text      *string           `json:"text,omitempty"`
	JSON      json.RawMessage   `json:"json,omitempty"`
	Data      []byte            `json:"data,omitempty"`
	Tombstone bool              `json:"tombstone,omitempty"`
}

func viewOfMessage(m *messagingv1.Message) messageView {
	v := messageView{ID: m.GetId(), Key: m.GetKey(), Headers: m.GetHeaders(), Time: cli.JSONTime(m.GetTime()),
		Attempt: m.GetAttempt(), Grain: m.GetGrain(), Type: m.GetType(), Data: m.GetData(), Tombstone: m.GetTombstone()}
	switch {
	case v.Tombstone:
		v.Data = nil
	case v.Type != "" && m.GetJson() != nil: // not an object for some well-known types
		text, _ := cli.JSONText(m.GetJson().AsInterface(), "") // AsInterface returns only values that JSON can hold
		v.JSON = json.RawMessage(text)
	case len(v.Data) == 0:
		v.Text = new(m.GetJson().GetStringValue())
	}
	return v
}
