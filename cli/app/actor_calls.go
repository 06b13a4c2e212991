package app

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/cli"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type callView struct {
	Seq     uint64            `json:"seq"`
	Time    string            `json:"time"`
	Caller  string            `json:"caller"`
	Method  string            `json:"method"`
	Args    json.RawMessage   `json:"args"`
	Outcome string            `json:"outcome"`
	Result  json.RawMessage   `json:"result,omitempty"`
	Reason  string            `json:"reason,omitempty"`
	Version uint32            `json:"version,omitempty"`
	Changes []stateChangeView `json:"changes"`
	Effects []string          `json:"effects"`
}

type stateChangeView struct {
	Operation string          `json:"operation"`
	Path      []string        `json:"path"`
	Value     json.RawMessage `json:"value,omitempty"`
}

func (r *actorReader) printCalls(ctx context.Context, client appv1.ActorServiceClient) error {
	page := func(size uint32, token string) ([]*appv1.ActorCall, string, error) {
		before, _ := strconv.ParseUint(token, 10, 64) // the first page has no token, and 0 asks for it
		res, err := client.ListActorCalls(ctx, &appv1.ListActorCallsRequest{App: r.request.App, Actor: r.request.Actor,
			Key: r.request.Key, BeforeSeq: before, Limit: size})
		if err == nil && token == "" && len(res.Calls) == 0 { // only a read reports a misspelt type of actor
			_, err = client.GetActor(ctx, &r.request)
		}
		if res.GetNextBeforeSeq() == 0 {
			return res.GetCalls(), "", err
		}
		return res.Calls, fmt.Sprint(res.NextBeforeSeq), err
	}
	table := r.app.NewTable(">SEQ", "?TIME", "CALLER", "CALL")
	return cli.PrintPages(table, r.limit, "call", page, func(c *appv1.ActorCall) error {
		if r.app.JSON() {
			return r.app.PrintJSONLine(viewOfCall(c))
		}
		err := table.Row(fmt.Sprint(c.Seq), cli.TimeText(c.Time), c.Caller, c.Method+" "+cli.Clip(c.Json, maxValueCell))
		for _, detail := range callDetails(c) {
			if err == nil {
				err = table.Row("", "", "", "  "+detail)
			}
		}
		return err
	})
}

// callDetails returns a line for each change and effect of a call, and one for how it has ended.
func callDetails(c *appv1.ActorCall) (lines []string) {
	for _, change := range c.Changes {
		line := strings.TrimSpace(change.Operation + " " + strings.Join(change.Path, "."))
		if change.Json != "" {
			line += " = " + change.Json
		}
		lines = append(lines, cli.Clip(line, maxValueCell))
	}
	for _, effect := range c.Effects {
		lines = append(lines, cli.Clip(effect, maxValueCell))
	}
	switch {
	case c.Result != "":
		return append(lines, "result: "+cli.Clip(c.Result, maxValueCell))
	case c.Reason != "":
		return append(lines, c.Outcome+": "+c.Reason)
	}
	return append(lines, c.Outcome)
}

func viewOfCall(c *appv1.ActorCall) callView {
	v := callView{Seq: c.Seq, Time: cli.JSONTime(c.Time), Caller: c.Caller, Method: c.Method,
		Args: json.RawMessage(c.Json), Outcome: c.Outcome, Result: json.RawMessage(c.Result), Reason: c.Reason,
		Version: c.Version, Changes: []stateChangeView{}, Effects: orEmpty(c.Effects)}
	for _, change := range c.Changes {
		v.Changes = append(v.Changes, stateChangeView{change.Operation, orEmpty(change.Path), json.RawMessage(change.Json)})
	}
	return v
}
