package commands

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

type topicClient = messagingv1.TopicServiceClient

var (
	newTopicClient  = messagingv1.NewTopicServiceClient
	topicRetentions = []string{"age", "latest-per-key", "until-acked"}
	oneTopic        = authArgs(1, "one topic name, for example orders")
)

const topicFields = "name, retention, maxAge, partitions"

type topicView struct {
	Name       string `json:"name"`
	Retention  string `json:"retention"`
	MaxAge     string `json:"maxAge,omitempty"`
	Partitions uint32 `json:"partitions"`
}

func viewOfTopic(t *messagingv1.Topic) topicView {
	return topicView{Name: t.GetName(), Retention: enumText(t.GetRetention(), topicRetentions),
		MaxAge: optionalDuration(t.GetMaxAge()), Partitions: t.GetPartitions()}
}

func (a *app) topicCommand() *cobra.Command {
	t := &target{}
	cmd := a.group(&cobra.Command{
		Use:   "topic",
		Short: "Manage topics and publish messages",
		Example: `  granary topic create orders
  echo hello | granary topic publish orders`,
	}, a.topicCreateCommand(t), a.topicListCommand(t), a.topicRemoveCommand(t), a.topicPublishCommand(t))
	t.addTo(cmd)
	return cmd
}

func (a *app) topicCreateCommand(t *target) *cobra.Command {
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
			r, err := callService(cmd, t, newTopicClient, topicClient.CreateTopic, req)
			if err != nil {
				return err
			}
			return a.printResult(viewOfTopic(r.GetTopic()), createdText("topic "+args[0], r.GetExisted()))
		},
	}
	f := cmd.Flags()
	f.Var(enumFlag[messagingv1.Retention]{&topic.Retention, topicRetentions}, "retention",
		"retention `policy`: age, latest-per-key or until-acked")
	f.Var(durationFlag{&topic.MaxAge}, "max-age", "remove older messages, even unacknowledged ones")
	f.Uint32Var(&topic.Partitions, "partitions", 0, "`number` of partitions, 1 to 256 (default 8)")
	return cmd
}

func (a *app) topicListCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Aliases: []string{"list"},
		Short:   "List topics",
		Long:    "Lists all topics by name.\n\nJSON output, one object per line: " + topicFields + ".",
		Example: "  granary topic ls",
		Args:    noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			table := a.newTable("NAME", "RETENTION", "MAX AGE", ">PARTITIONS")
			return a.pages(table, 0, "topic", func(uint32, string) (int, string, error) {
				r, err := callService(cmd, t, newTopicClient, topicClient.ListTopics, &messagingv1.ListTopicsRequest{})
				for i := 0; i < len(r.GetTopics()) && err == nil; i++ {
					if v := viewOfTopic(r.GetTopics()[i]); a.format == formatJSON {
						err = a.printJSONLine(v)
					} else {
						err = table.row(v.Name, v.Retention, cmp.Or(v.MaxAge, "-"), count(v.Partitions))
					}
				}
				return len(r.GetTopics()), "", err
			})
		},
	}
}

func (a *app) topicRemoveCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME",
		Short:   "Delete a topic and its messages",
		Long:    "Deletes a topic that no subscription uses. This cannot be undone.\n\nJSON output: name.",
		Example: "  granary topic rm orders",
		Args:    oneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &messagingv1.DeleteTopicRequest{Topic: args[0]}
			if _, err := callService(cmd, t, newTopicClient, topicClient.DeleteTopic, req); err != nil {
				return err
			}
			return a.printResult(map[string]string{"name": args[0]}, "deleted topic "+args[0])
		},
	}
}

func createdText(what string, existed bool) string {
	if existed {
		return what + " already exists with these settings"
	}
	return "created " + what
}

// printResult prints view as JSON on request, and otherwise text.
func (a *app) printResult(view any, text string) error {
	if a.format == formatJSON {
		return a.printJSON(view)
	}
	_, err := fmt.Fprintln(a.Out, text)
	return err
}
