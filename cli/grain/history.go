package grain

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/statediff"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// grainHistory holds the flags of `granary grain history`.
type grainHistory struct {
	limit   uint64
	newest  bool
	fromSeq uint64
	diff    bool
}

func grainHistoryCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var h grainHistory
	cmd := &cobra.Command{
		Use:   "history KIND/KEY",
		Short: "Show a grain's events and their outcomes",
		Long: `Shows a grain's journal records, oldest first. --diff replays the state for every record, so use it
with a small --limit.

JSON output, one object per line, with empty fields omitted: seq, position, time, eventTime, type, id, source,
producer, producerSequence, sender, cause, hops, headers, outcome, reason, effects, payload, logicVersion,
reminder, reply, value (what the turn computed from other grains) and, with --diff, changes (path, before, after).
The outcome is "folded" (applied), "rejected", "dead-lettered" or "state-replaced".`,
		Example: `  granary grain history account/42
  granary grain history account/42 --newest --limit 1 --diff`,
		Args:              oneGrain,
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			return showHistory(cmd.Context(), a, t, args[0], h)
		},
	}
	cmd.Flags().Uint64Var(&h.limit, "limit", 100, "maximum `number` of records; 0 for all")
	cmd.Flags().BoolVar(&h.newest, "newest", false, "show the newest records first")
	cmd.Flags().Uint64Var(&h.fromSeq, "from-seq", 0, "start at this sequence `number`")
	cmd.Flags().BoolVar(&h.diff, "diff", false, "show how each record changed the state")
	return cmd
}

func showHistory(ctx context.Context, a *cli.App, t *cli.Target, grain string, h grainHistory) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	client := granaryv1.NewGrainServiceClient(conn.Call("grain history " + grain))
	past := &pastStates{grain: grain, client: granaryv1.NewGrainServiceClient(conn.Call("grain history " + grain +
		" --diff"))}
	table := a.NewTable(">SEQ", "TIME", "TYPE", "OUTCOME", "FROM", "ID", "EFFECTS", "PAYLOAD")
	return cli.PrintPages(table, h.limit, "record",
		func(size uint32, token string) ([]*granaryv1.HistoryRecord, string, error) {
			page, err := client.History(ctx, &granaryv1.HistoryRequest{
				Grain: grain, PageSize: size, PageToken: token, NewestFirst: h.newest, FromSeq: h.fromSeq,
			})
			if err != nil {
				return nil, "", grainFailure(grain, err)
			}
			return page.GetRecords(), page.GetNextPageToken(), nil
		}, func(r *granaryv1.HistoryRecord) (err error) {
			var changed []statediff.Change
			if h.diff {
				if changed, err = past.changes(ctx, r.GetSeq()); err != nil {
					return err
				}
			}
			switch {
			case a.JSON():
				line := recordOf(r)
				line.Changes = statediff.ToJSON(changed)
				return a.PrintJSONLine(line)
			case h.diff:
				return showChanges(a, r, changed)
			}
			return table.Row(recordRow(r)...)
		})
}

// pastStates are the states of a grain that were asked for last: the state before a record is that after another.
type pastStates struct {
	grain  string
	client granaryv1.GrainServiceClient
	states map[uint64]*structpb.Struct
}

// changes are what a record changed in the state.
func (p *pastStates) changes(ctx context.Context, seq uint64) ([]statediff.Change, error) {
	asked := map[uint64]*structpb.Struct{}
	for _, at := range []uint64{seq - 1, seq} {
		if state, known := p.states[at]; known {
			asked[at] = state
			continue
		}
		req := &granaryv1.GetRequest{Grain: p.grain, Stale: true, Format: granaryv1.StateFormat_STATE_FORMAT_JSON}
		if req.At = (&granaryv1.GetRequest_AtSeq{AtSeq: at}); at == 0 {
			req.At = &granaryv1.GetRequest_AtTime{AtTime: &timestamppb.Timestamp{}} // before everything
		}
		got, err := p.client.Get(ctx, req)
		if err != nil {
			return nil, grainFailure(p.grain, err)
		}
		asked[at] = got.GetJson()
	}
	p.states = asked
	return statediff.Between(asked[seq-1], asked[seq]), nil
}

// showChanges is a record, and below it what it changed.
func showChanges(a *cli.App, r *granaryv1.HistoryRecord, changed []statediff.Change) error {
	row := recordRow(r)
	fmt.Fprintf(a.Out, "%s  %s  %s  %s\n", a.Screen.Out.Bold("#"+cli.Plain(row[0])), cli.Plain(row[1]), cli.Plain(row[2]),
		cli.Plain(row[3]))
	fmt.Fprintf(a.Out, "  from %s, id %s, effects %s, payload %s\n", cli.Plain(row[4]), cli.Plain(row[5]),
		cli.Plain(row[6]),
		cli.Plain(row[7]))
	if value := r.GetValue(); value != nil && value.GetType() != actorOutcomeType {
		fmt.Fprintf(a.Out, "  value %s %s\n", cli.Plain(cli.LastPart(value.GetType())),
			cli.Plain(string(payloadOf(value.GetPayload()))))
	}
	if len(changed) == 0 {
		_, err := fmt.Fprintln(a.Out, "  no changes")
		return err
	}
	width := 0
	for _, c := range changed {
		width = max(width, len(c.Path))
	}
	for _, c := range changed {
		if _, err := fmt.Fprintf(a.Out, "  %-*s  %s\n", width, cli.Plain(c.Path), cli.Plain(c.Line())); err != nil {
			return err
		}
	}
	return nil
}

// recordJSON is the form of a record under -o json.
type recordJSON struct {
	Seq              uint64            `json:"seq"`
	Position         string            `json:"position"`
	Time             string            `json:"time"`
	EventTime        string            `json:"eventTime,omitempty"`
	Type             string            `json:"type"`
	ID               string            `json:"id,omitempty"`
	Source           string            `json:"source,omitempty"`
	Producer         string            `json:"producer,omitempty"`
	ProducerSequence uint64            `json:"producerSequence,omitempty"`
	Sender           string            `json:"sender,omitempty"`
	Cause            string            `json:"cause,omitempty"`
	Hops             uint32            `json:"hops,omitempty"`
	Headers          map[string]string `json:"headers,omitempty"`
	Outcome          string            `json:"outcome"`
	Reason           string            `json:"reason,omitempty"`
	Effects          []effectJSON      `json:"effects,omitempty"`
	Payload          json.RawMessage   `json:"payload,omitempty"`
	LogicVersion     uint32            `json:"logicVersion"`
	Reminder         uint64            `json:"reminder,omitempty"`
	Reply            *messageJSON      `json:"reply,omitempty"`
	Value            *messageJSON      `json:"value,omitempty"`
	Changes          []statediff.JSON  `json:"changes,omitempty"`
}

func recordOf(r *granaryv1.HistoryRecord) recordJSON {
	out := recordJSON{
		Seq: r.GetSeq(), Position: r.GetPosition(), Time: cli.JSONTime(r.GetTime()),
		EventTime: cli.JSONTime(r.GetEventTime()),
		Type:      r.GetType(), ID: r.GetId(), Source: r.GetSource(), Producer: r.GetProducer(),
		ProducerSequence: r.GetProducerSequence(), Sender: r.GetSender(), Cause: r.GetCause(), Hops: r.GetHops(),
		Headers: r.GetHeaders(), Outcome: outcomeName(r.GetOutcome()), Reason: r.GetReason(),
		LogicVersion: r.GetLogicVersion(),
		Reminder:     r.GetReminder(), Payload: payloadOf(r.GetPayload()),
	}
	out.Reply, out.Value = messageOf(r.GetReply()), messageOf(r.GetValue())
	for _, e := range r.GetEffects() {
		out.Effects = append(out.Effects, effectOf(e))
	}
	return out
}

func messageOf(m *granaryv1.HistoryReply) *messageJSON {
	if m == nil {
		return nil
	}
	return &messageJSON{Type: m.GetType(), Payload: payloadOf(m.GetPayload())}
}

// outcomeName names an outcome in JSON output. It derives the name from the enum, so that none can be left out.
func outcomeName(o granaryv1.RecordOutcome) string {
	name, known := granaryv1.RecordOutcome_name[int32(o)]
	if !known || o == granaryv1.RecordOutcome_RECORD_OUTCOME_UNSPECIFIED {
		return "unknown"
	}
	return strings.ReplaceAll(cli.EnumName(name, "RECORD_OUTCOME_"), "_", "-")
}

// describeRecord returns a record's type, outcome and payload as every command prints them. Only events have a type.
func describeRecord(r *granaryv1.HistoryRecord, maxReason int) (typ, outcome, payload string) {
	outcome, reason := scriptOutcome(r)
	if outcome == "" {
		outcome, reason = outcomeText(outcomeName(r.GetOutcome())), r.GetReason()
	}
	if reason != "" {
		outcome += ": " + cli.Clip(reason, maxReason)
	}
	return cli.Dash(cli.LastPart(r.GetType())), outcome, cmp.Or(scriptCall(r), string(payloadOf(r.GetPayload())))
}

// recordRow is a record as a row of the table: types by their last part, and long texts clipped.
func recordRow(r *granaryv1.HistoryRecord) []string {
	const most = 60
	typ, outcome, payload := describeRecord(r, most)
	var sent []string
	for _, e := range r.GetEffects() {
		sent = append(sent, effectText(e))
	}
	if reply := r.GetReply(); reply != nil {
		sent = append(sent, "reply "+cli.LastPart(reply.GetType()))
	}
	return []string{
		fmt.Sprint(r.GetSeq()), cli.TimeText(r.GetTime()), typ, cli.Clip(outcome, most),
		cli.Clip(cameFrom(r), most),
		cli.Clip(cli.Dash(r.GetId()), most), cli.Clip(cmp.Or(strings.Join(sent, ", "), "-"), most), cli.Clip(payload, most),
	}
}

// retryHeader is in a record that is the second run of a dead letter's event: the number of that.
const retryHeader = "granary-retry-of"

func cameFrom(r *granaryv1.HistoryRecord) string {
	if r.GetProducer() != "" {
		return fmt.Sprintf("%s #%d", r.GetProducer(), r.GetProducerSequence())
	}
	if r.GetReminder() != 0 {
		return fmt.Sprintf("reminder %d", r.GetReminder())
	}
	from, of := cmp.Or(r.GetSender(), r.GetSource()), r.GetHeaders()[retryHeader]
	switch {
	case of == "":
		return cmp.Or(from, "-")
	case from == "":
		return "retry of #" + of
	}
	return fmt.Sprintf("retry of #%s (%s)", of, from)
}

// outcomeText names an outcome in tables and messages. JSON output keeps the released value.
func outcomeText(outcome string) string {
	if outcome == "folded" {
		return "applied"
	}
	return outcome
}
