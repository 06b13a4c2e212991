package commands

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/client"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func (a *app) topicPublishCommand(t *target) *cobra.Command {
	in, headers := &messageInput{headers: map[string]string{}}, []string{}
	cmd := &cobra.Command{
		Use:   "publish NAME",
		Short: "Publish lines from standard input",
		Long: `Publishes each non-empty line as one message of at most 1 MiB. Lines end in LF or CRLF, and UTF-16
with a byte order mark becomes UTF-8. Messages with the same key stay in order. Retries never duplicate a message;
--id-prefix also makes it safe to run the command again on the same input within 24 hours. With --delay, such a
run stops at ID_CONFLICT, because the delivery time differs.

With --format json, a line is an object with the optional fields key, headers and id, and one of text, json,
data (base64) or tombstone. The output of "granary consume -o json" is accepted.

JSON output: published, duplicates.`,
		Example: `  echo hello | granary topic publish orders --key ada
  granary topic publish orders --key-separator : --id-prefix monday < orders.txt
  echo '{"key":"tea","tombstone":true}' | granary topic publish prices --format json`,
		Args: authArgs(1, "one topic name, and reads the messages from standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if in.format != "lines" && in.format != "json" {
				return usageFailure(cmd, "--format: want lines or json")
			}
			if in.separator != "" && (in.key != "" || in.format == "json") {
				return usageFailure(cmd, "--key-separator cannot be combined with --key or --format json")
			}
			in.separator = strings.ReplaceAll(in.separator, `\t`, "\t")
			for _, header := range headers {
				name, value, ok := strings.Cut(header, "=")
				if !ok || name == "" {
					return usageFailure(cmd, "--header: want NAME=VALUE")
				}
				in.headers[name] = value
			}
			if err := requireTopic(cmd, t, args[0]); err != nil {
				return err
			}
			return a.publishLines(cmd.Context(), t, args[0], in)
		},
	}
	f := cmd.Flags()
	f.StringVar(&in.format, "format", "lines", "input `format`: lines or json")
	f.StringVar(&in.key, "key", "", "`key` of the messages")
	f.StringVar(&in.separator, "key-separator", "", "split each line into key and payload at the first `separator`")
	f.StringArrayVar(&headers, "header", nil, "add the header `NAME=VALUE`; may be repeated")
	f.StringVar(&in.idPrefix, "id-prefix", "", "deduplicate messages by this `prefix` and their line number")
	f.Var(durationFlag{&in.delay}, "delay", "deliver the messages after this delay")
	return cmd
}

// requireTopic reports a wrong name or address before the user types any input.
func requireTopic(cmd *cobra.Command, t *target, name string) error {
	r, err := callService(cmd, t, newTopicClient, topicClient.ListTopics, &messagingv1.ListTopicsRequest{})
	if err != nil || slices.ContainsFunc(r.GetTopics(), func(t *messagingv1.Topic) bool { return t.GetName() == name }) {
		return err
	}
	f := failed(reasonHints["UNKNOWN_TOPIC"], "topic publish: unknown topic %q", name)
	f.code, f.reason = "NOT_FOUND", "UNKNOWN_TOPIC"
	return f
}

func (a *app) publishLines(ctx context.Context, t *target, topic string, in *messageInput) error {
	conn, err := t.dialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	if a.screen.inTerminal {
		fmt.Fprintln(a.Err, "type one message per line; Ctrl-D ends")
	}
	producer := client.NewTopicProducer(conn, topic, client.TopicProducerOptions{GiveUp: t.timeout})
	live := a.newLiveLine()
	err = in.read(interruptibleReader(ctx, a.In), func(batch []*messagingv1.TopicMessage) error {
		if !a.screen.inTerminal {
			live.show("published " + several(producer.Stats().Published, "message"))
		}
		return producer.Publish(ctx, batch...)
	})
	live.clear()
	stats := producer.Stats()
	text := "published " + several(stats.Published, "message") + " to " + topic
	if err != nil {
		if stats.Published == 0 {
			return conn.callFailure("topic publish", err)
		}
		return conn.callFailure("topic publish (after "+several(stats.Published, "message")+")", err)
	}
	if stats.Duplicates > 0 {
		text += " (" + count(stats.Duplicates) + " already stored)"
	}
	return a.printResult(map[string]uint64{"published": stats.Published, "duplicates": stats.Duplicates}, text)
}

// interruptibleReader returns a reader of r that fails when ctx ends, even if r is blocked.
func interruptibleReader(ctx context.Context, r io.Reader) io.Reader {
	out, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() {
		// The struct hides os.File.WriteTo, whose small writes would mean small batches.
		_, err := io.CopyBuffer(w, struct{ io.Reader }{r}, make([]byte, maxMessageBytes))
		w.CloseWithError(err)
	}()
	return out
}
