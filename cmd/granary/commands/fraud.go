package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/kinds/fraud"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) fraudCommand() *cobra.Command {
	t := &target{}
	cmd := a.group(&cobra.Command{
		Use:   "fraud",
		Short: "Explain fraud decisions and manage the policy",
		Example: `  granary fraud explain account/42 tx-1001
  granary fraud policy show
  granary fraud model`,
	}, a.fraudExplainCommand(t), a.fraudPolicyCommand(t), a.fraudModelCommand(t))
	t.addTo(cmd)
	return cmd
}

func (a *app) fraudModelCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "model",
		Short: "Show the training status of the fraud model",
		Long: `Shows the current model and the sample of charges that the next one is trained on. Starter rules decide
until the sample has enough frauds and genuine charges.

JSON output: the message granary.fraud.v1.Status.`,
		Example: "  granary fraud model",
		Args:    noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s fraudv1.Status
			if err := t.query(cmd.Context(), fraud.TrainerGrain, &fraudv1.GetStatus{}, &s); err != nil {
				return err
			}
			if a.format == formatJSON {
				return a.printJSON(protoJSON(&s))
			}
			model := "none yet; the starter rules apply"
			if s.GetModelVersion() > 0 {
				model = fmt.Sprintf("version %d, trained at %s", s.GetModelVersion(),
					time.UnixMicro(s.GetTrainedAtMicros()).UTC().Format(time.RFC3339))
			}
			return a.figures(
				figure{"model", model},
				figure{"frauds", fmt.Sprintf("%s sampled (minimum %s)", count(s.GetFrauds()), count(s.GetMinFrauds()))},
				figure{"genuine", fmt.Sprintf("%s sampled (minimum %s)", count(s.GetGenuine()), count(s.GetMinGenuine()))},
				figure{"waiting", count(s.GetWaiting()) + " charges and " + count(s.GetWaitingFrauds()) +
					" frauds, until their period is labelled or mature"},
			)
		},
	}
}

// query runs a query that has no parameters. Unlike client.Query, it fails at once if no node listens.
func (t *target) query(ctx context.Context, grain string, query, reply proto.Message) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := conn.call(ctx)
	defer cancel()
	got, err := granaryv1.NewGrainServiceClient(conn).Query(ctx,
		&granaryv1.QueryRequest{Grain: grain, Type: string(proto.MessageName(query))})
	if err != nil {
		return conn.callFailure("query "+grain, err)
	}
	return got.GetReply().UnmarshalTo(reply)
}

// protoJSON is the protobuf JSON of a message, including its zero values.
func protoJSON(m proto.Message) json.RawMessage {
	text, _ := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m) // decoding has checked the UTF-8
	return text
}

// namedArguments requires one argument for each name.
func namedArguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != len(names) {
			return usageFailure(cmd, "%s takes %s, but got %s", cmd.CommandPath(), strings.Join(names, " and "),
				several(len(args), "argument"))
		}
		return nil
	}
}
