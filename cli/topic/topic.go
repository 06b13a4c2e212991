// Package topic holds the messaging commands: topic, subscription and consume.
package topic

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Commands returns the top-level commands of this group.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{topicCommand(a), subscriptionCommand(a), consumeCommand(a)}
}

var (
	topicRetentions = []string{"age", "latest-per-key", "until-acked"}
	oneTopic        = cli.ExactArgs(1, "one topic name, for example orders")
)

const topicFields = "name, retention, maxAge, partitions"

type topicView struct {
	Name       string `json:"name"`
	Retention  string `json:"retention"`
	MaxAge     string `json:"maxAge,omitempty"`
	Partitions uint32 `json:"partitions"`
}

func viewOfTopic(t *messagingv1.Topic) topicView {
	return topicView{Name: t.GetName(), Retention: cli.EnumText(t.GetRetention(), topicRetentions),
		MaxAge: cli.OptionalDuration(t.GetMaxAge()), Partitions: t.GetPartitions()}
}

func topicCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:   "topic",
		Short: "Manage topics and publish messages",
		Example: `  granary topic create orders
  echo hello | granary topic publish orders`,
	}, topicCreateCommand(a, t), topicListCommand(a, t), topicRemoveCommand(a, t), topicPublishCommand(a, t))
}

func topicCreateCommand(a *cli.App, t *cli.Target) *cobra.Command {
	topic := &messagingv1.Topic{Retention: messagingv1.Retention_RETENTION_AGE}
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a topic",
		Long: `Creates a topic, which by default keeps every message. Repeating the same command succeeds.

JSON output: ` + topicFields + ".",
		Example: `  granary topic create orders --max-age 7d
  granary topic create prices --retention latest-per-key`,
		Args: oneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			topic.Name = args[0]
			req := &messagingv1.CreateTopicRequest{Topic: topic}
			r, err := messagingv1.NewTopicServiceClient(t.For(cmd)).CreateTopic(cmd.Context(), req)
			if err != nil {
				return err
			}
			return a.Result(viewOfTopic(r.GetTopic()), cli.CreatedText("topic "+args[0], r.GetExisted()))
		},
	}
	f := cmd.Flags()
	f.Var(cli.EnumFlag(&topic.Retention, topicRetentions), "retention",
		"retention `policy`: age, latest-per-key or until-acked")
	f.Var(cli.DurationFlag(&topic.MaxAge), "max-age", "remove older messages, even unacknowledged ones")
	f.Uint32Var(&topic.Partitions, "partitions", 0, "`number` of partitions, 1 to 256 (default 8)")
	return cmd
}

func topicListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Short:   "List topics",
		Long:    "Lists all topics by name.\n\nJSON output, one object per line: " + topicFields + ".",
		Example: "  granary topic ls",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			table := a.NewTable("NAME", "RETENTION", "MAX AGE", ">PARTITIONS")
			r, err := messagingv1.NewTopicServiceClient(t.For(cmd)).ListTopics(cmd.Context(), &messagingv1.ListTopicsRequest{})
			if err != nil {
				return err
			}
			return cli.PrintList(table, "topic", r.GetTopics(), func(topic *messagingv1.Topic) error {
				v := viewOfTopic(topic)
				return table.Item(v, v.Name, v.Retention, cli.Dash(v.MaxAge), cli.Count(v.Partitions))
			})
		},
	}
}

func topicRemoveCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME",
		Short:   "Delete a topic and its messages",
		Long:    "Deletes a topic that no subscription uses. This cannot be undone.\n\nJSON output: name.",
		Example: "  granary topic rm orders",
		Args:    oneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &messagingv1.DeleteTopicRequest{Topic: args[0]}
			if _, err := messagingv1.NewTopicServiceClient(t.For(cmd)).DeleteTopic(cmd.Context(), req); err != nil {
				return err
			}
			return a.Result(map[string]string{"name": args[0]}, "deleted topic "+args[0])
		},
	}
}

func topicPublishCommand(a *cli.App, t *cli.Target) *cobra.Command {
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
		Args: cli.ExactArgs(1, "one topic name, and reads the messages from standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if in.format != "lines" && in.format != "json" {
				return cli.Usage(cmd, "--format: want lines or json")
			}
			if in.separator != "" && (in.key != "" || in.format == "json") {
				return cli.Usage(cmd, "--key-separator cannot be combined with --key or --format json")
			}
			in.separator = strings.ReplaceAll(in.separator, `\t`, "\t")
			for _, header := range headers {
				name, value, ok := strings.Cut(header, "=")
				if !ok || name == "" {
					return cli.Usage(cmd, "--header: want NAME=VALUE")
				}
				in.headers[name] = value
			}
			if err := requireTopic(cmd, t, args[0]); err != nil {
				return err
			}
			return publishLines(cmd.Context(), a, t, args[0], in)
		},
	}
	f := cmd.Flags()
	f.StringVar(&in.format, "format", "lines", "input `format`: lines or json")
	f.StringVar(&in.key, "key", "", "`key` of the messages")
	f.StringVar(&in.separator, "key-separator", "", "split each line into key and payload at the first `separator`")
	f.StringArrayVar(&headers, "header", nil, "add the header `NAME=VALUE`; may be repeated")
	f.StringVar(&in.idPrefix, "id-prefix", "", "deduplicate messages by this `prefix` and their line number")
	f.Var(cli.DurationFlag(&in.delay), "delay", "deliver the messages after this delay")
	return cmd
}

// requireTopic reports a wrong name or address before the user types any input.
func requireTopic(cmd *cobra.Command, t *cli.Target, name string) error {
	r, err := messagingv1.NewTopicServiceClient(t.For(cmd)).ListTopics(cmd.Context(), &messagingv1.ListTopicsRequest{})
	if err != nil || slices.ContainsFunc(r.GetTopics(), func(t *messagingv1.Topic) bool { return t.GetName() == name }) {
		return err
	}
	f := cli.Fail(cli.ReasonHints["UNKNOWN_TOPIC"], "topic publish: unknown topic %q", name)
	f.Code, f.Reason = "NOT_FOUND", "UNKNOWN_TOPIC"
	return f
}

func publishLines(ctx context.Context, a *cli.App, t *cli.Target, topic string, in *messageInput) error {
	conn, err := t.DialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	if a.Screen.InTerminal {
		fmt.Fprintln(a.Err, "type one message per line; Ctrl-D ends")
	}
	producer := client.NewTopicProducer(conn, topic, client.TopicProducerOptions{GiveUp: t.Timeout})
	live := a.NewLiveLine()
	err = in.read(interruptibleReader(ctx, a.In), func(batch []*messagingv1.TopicMessage) error {
		if !a.Screen.InTerminal {
			live.Show("published " + cli.Plural(producer.Stats().Published, "message"))
		}
		return producer.Publish(ctx, batch...)
	})
	live.Clear()
	stats := producer.Stats()
	text := "published " + cli.Plural(stats.Published, "message") + " to " + topic
	if err != nil {
		if stats.Published == 0 {
			return conn.Failure("topic publish", err)
		}
		return conn.Failure("topic publish (after "+cli.Plural(stats.Published, "message")+")", err)
	}
	if stats.Duplicates > 0 {
		text += " (" + cli.Count(stats.Duplicates) + " already stored)"
	}
	return a.Result(map[string]uint64{"published": stats.Published, "duplicates": stats.Duplicates}, text)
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
