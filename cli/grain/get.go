package grain

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// grainGet holds the flags of `granary grain get`.
type grainGet struct {
	atSeq uint64
	at    string
	stale bool
}

func grainGetCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var g grainGet
	cmd := &cobra.Command{
		Use:   "get KIND/KEY",
		Short: "Show a grain's current or past state",
		Long: `Shows a grain's state. The read includes every acknowledged event unless --stale is set. A grain
without records has the empty state and seq 0. A scripted actor's state is shown as its script sees it.

"loaded" says from which snapshot the state was last recovered, and how many events were replayed after it. It is
absent if the grain has stayed in memory since its first event. A past state is replayed for each read, from the
snapshots in the journal, which are fewer.

--at takes an RFC 3339 time, a UTC date or minute (2026-03-01, "2026-03-01 12:00"), or an age (10m, 2d12h).

JSON output: grain, seq, position, time, logicVersion, load (snapshotSeq, replayed), stateType, state. The state
is protobuf JSON, so 64-bit integers are strings.`,
		Example: `  granary grain get account/42
  granary grain get account/42 --at 10m
  granary grain get account/42 -o json | jq .state`,
		Args:              oneGrain,
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := g.request(cmd, args[0])
			if err != nil {
				return err
			}
			return getGrain(cmd.Context(), a, t, req)
		},
	}
	g.addTo(cmd)
	return cmd
}

func (g *grainGet) addTo(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&g.atSeq, "at-seq", 0, "read the state as of this sequence `number`")
	cmd.Flags().StringVar(&g.at, "at", "", "read the state as of this journal `time`")
	cmd.Flags().BoolVar(&g.stale, "stale", false, "allow a stale read")
}

func (g *grainGet) request(cmd *cobra.Command, grain string) (*granaryv1.GetRequest, error) {
	req := &granaryv1.GetRequest{Grain: grain, Stale: g.stale, IncludeLoad: true}
	bySeq, byTime := cmd.Flags().Changed("at-seq"), cmd.Flags().Changed("at")
	switch {
	case bySeq && byTime:
		return nil, cli.Usage(cmd, "%s: --at-seq and --at are mutually exclusive", cmd.CommandPath())
	case bySeq && g.atSeq == 0:
		return nil, cli.Usage(cmd, "%s: --at-seq must be at least 1", cmd.CommandPath())
	case bySeq:
		req.At = &granaryv1.GetRequest_AtSeq{AtSeq: g.atSeq}
	case byTime:
		at, err := cli.ParseMoment(g.at, time.Now())
		if err != nil {
			return nil, cli.Usage(cmd, "%s: --at: %w", cmd.CommandPath(), err)
		}
		req.At = &granaryv1.GetRequest_AtTime{AtTime: timestamppb.New(at)}
	}
	return req, nil
}

// stateJSON is the form of a state under -o json.
type stateJSON struct {
	Grain        string          `json:"grain"`
	Seq          uint64          `json:"seq"`
	Position     string          `json:"position,omitempty"`
	Time         string          `json:"time,omitempty"`
	LogicVersion uint32          `json:"logicVersion,omitempty"`
	Load         loadJSON        `json:"load,omitzero"`
	StateType    string          `json:"stateType,omitempty"`
	State        json.RawMessage `json:"state"`
}

type loadJSON struct {
	SnapshotSeq uint64 `json:"snapshotSeq"`
	Replayed    uint64 `json:"replayed"`
}

func getGrain(ctx context.Context, a *cli.App, t *cli.Target, req *granaryv1.GetRequest) error {
	got, err := granaryv1.NewGrainServiceClient(t.Call("grain get "+req.GetGrain())).Get(ctx, req)
	if err != nil {
		return grainFailure(req.GetGrain(), err)
	}
	if a.JSON() {
		return a.PrintJSON(stateJSON{
			Grain: got.GetGrain(), Seq: got.GetSeq(), Position: got.GetPosition(), Time: cli.JSONTime(got.GetTime()),
			LogicVersion: got.GetLogicVersion(), StateType: typeName(got.GetState().GetTypeUrl()),
			Load: loadJSON{got.GetLoad().GetSnapshotSeq(), got.GetLoad().GetReplayed()}, State: cli.Object(got.GetJson()),
		})
	}
	return showState(a, got)
}

func showState(a *cli.App, got *granaryv1.GetResponse) error {
	line := func(name, value string) {
		fmt.Fprintf(a.Out, "%s  %s\n", a.Screen.Out.Bold(fmt.Sprintf("%-8s", name)), cli.Plain(value))
	}
	line("grain", got.GetGrain())
	if got.GetSeq() == 0 {
		line("seq", "0 (no records)")
	} else {
		line("seq", fmt.Sprint(got.GetSeq()))
		line("time", cli.TimeText(got.GetTime()))
		line("version", fmt.Sprint(got.GetLogicVersion()))
		line("position", got.GetPosition())
	}
	if load := got.GetLoad(); load != nil {
		line("loaded", loadText(load))
	}
	if got.GetState() != nil {
		line("state", typeName(got.GetState().GetTypeUrl()))
	}
	return a.PrintJSON(cli.Object(got.GetJson()))
}

func loadText(load *granaryv1.StateLoad) string {
	replayed := "replayed " + cli.Plural(load.GetReplayed(), "event")
	if load.GetSnapshotSeq() == 0 {
		return "no snapshot; " + replayed
	}
	return fmt.Sprintf("snapshot at seq %d; %s", load.GetSnapshotSeq(), replayed)
}

// typeName is the full name of a message in the URL of an Any.
func typeName(url string) string { return url[strings.LastIndexByte(url, '/')+1:] }

func grainQueryCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var g grainGet // it has the same flags
	cmd := &cobra.Command{
		Use:   "query KIND/KEY TYPE [JSON|-]",
		Short: "Run a read-only query on a grain",
		Long: `Runs a read-only query, which is not journaled. The payload defaults to {}; - reads it from standard
input. "granary kind show" lists the query types. Consistency and --at work as in "granary grain get".

JSON output: grain, seq, position (omitted if seq is 0), logicVersion, replyType, reply.`,
		Example: `  granary grain query account/42 Profile
  granary grain query account/42 Profile '{"merchant":"7"}' --at 1h
  granary grain query user/1 Recommend '{"limit":3}' -o json | jq .reply`,
		Args:              grainAndType,
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			get, err := g.request(cmd, args[0])
			if err != nil {
				return err
			}
			question, err := readPayload(a, cmd, args)
			if err != nil {
				return err
			}
			req := &granaryv1.QueryRequest{Grain: args[0], Type: args[1], Query: &granaryv1.QueryRequest_Json{Json: question},
				Stale: get.GetStale()}
			switch at := get.GetAt().(type) {
			case *granaryv1.GetRequest_AtSeq:
				req.At = &granaryv1.QueryRequest_AtSeq{AtSeq: at.AtSeq}
			case *granaryv1.GetRequest_AtTime:
				req.At = &granaryv1.QueryRequest_AtTime{AtTime: at.AtTime}
			}
			return queryGrain(cmd.Context(), a, t, req)
		},
	}
	g.addTo(cmd)
	return cmd
}

// queryJSON is the form of an answer under -o json.
type queryJSON struct {
	Grain        string          `json:"grain"`
	Seq          uint64          `json:"seq"`
	Position     string          `json:"position,omitempty"`
	LogicVersion uint32          `json:"logicVersion"`
	ReplyType    string          `json:"replyType"`
	Reply        json.RawMessage `json:"reply"`
}

func queryGrain(ctx context.Context, a *cli.App, t *cli.Target, req *granaryv1.QueryRequest) error {
	got, err := granaryv1.NewGrainServiceClient(t.Call("grain query "+req.GetGrain())).Query(ctx, req)
	if err != nil {
		f := grainFailure(req.GetGrain(), err)
		kind, _, _ := cutGrain(req.GetGrain())
		switch f.Reason {
		case "UNKNOWN_QUERY", "INVALID_PAYLOAD":
			f.Next = "granary kind show " + cli.ShellQuote(kind)
		case "REJECTED":
			f.Next = "granary grain get " + cli.ShellQuote(req.GetGrain()) + pastFlag(req) + " shows the queried state"
		}
		return f
	}
	if a.JSON() {
		return a.PrintJSON(queryJSON{Grain: got.GetGrain(), Seq: got.GetSeq(), Position: got.GetPosition(),
			LogicVersion: got.GetLogicVersion(),
			ReplyType:    typeName(got.GetReply().GetTypeUrl()), Reply: cli.Object(got.GetJson())})
	}
	seq := fmt.Sprint(got.GetSeq())
	if got.GetSeq() == 0 {
		seq = "0 (no records)"
	}
	fmt.Fprintf(a.Out, "%s  %s\n%s  %s\n", a.Screen.Out.Bold("grain "), cli.Plain(got.GetGrain()),
		a.Screen.Out.Bold("seq   "), seq)
	return showReply(a, "reply ", typeName(got.GetReply().GetTypeUrl()), got.GetJson())
}

// pastFlag is the flag of grain get that shows the state that a query was about.
func pastFlag(req *granaryv1.QueryRequest) string {
	switch at := req.GetAt().(type) {
	case *granaryv1.QueryRequest_AtSeq:
		return fmt.Sprintf(" --at-seq %d", at.AtSeq)
	case *granaryv1.QueryRequest_AtTime:
		return " --at " + at.AtTime.AsTime().Format(time.RFC3339Nano)
	}
	return ""
}
