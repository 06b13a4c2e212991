package app

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/charset"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const importHint = "load a file with: granary import app APP EVENT FILE"

func sendCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "send APP EVENT [JSON]",
		Short: "Send events to an app",
		Long: `Sends a JSON object, an array of them or JSON Lines, with up to 1,000 events. Without JSON, or with -, they are
read from standard input. If one is invalid, none is stored. For files, use "granary import app".

The command fails if an id has been used with other values; the remaining events are stored.

JSON output: accepted, duplicates, conflicts (both indexes of events, from 0), and if the app decides on the events,
decisions with ` + decisionFields + ".",
		Example: `  granary app send payments payment '{"id":"p1","card":"c1","cents":1250}' --wait
  granary app send payments payment < events.jsonl`,
		Args:              argsBetween(2, 3, "an app, a type of event and optionally JSON in single quotes"),
		ValidArgsFunction: Complete(t, EventNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			events, err := readEvents(cmd, a, append(args, "-")[2])
			if err != nil {
				return err
			}
			req := &appv1.SendEventsRequest{App: args[0], Event: args[1], Events: events, WaitAll: wait, ListConflicts: true}
			stop := func() {}
			if wait {
				stop = a.Waiting(cmd.Context(), "waiting until every entity has the events")
			}
			r, err := appv1.NewAppServiceClient(t.For(cmd)).SendEvents(cmd.Context(), req)
			stop()
			if err != nil {
				return err
			}
			return reportSent(a, r)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "return only when every entity has the events")
	return cmd
}

func reportSent(a *cli.App, r *appv1.SendEventsResponse) error {
	for _, warning := range r.Warnings {
		printWarning(a, warning)
	}
	text := "accepted " + cli.Plural(r.Accepted, "event")
	if n := len(r.Duplicates); n > 0 {
		text += " (" + cli.Count(n) + " already stored)"
	}
	view := map[string]any{"accepted": r.Accepted, "duplicates": orEmpty(r.Duplicates), "conflicts": orEmpty(r.Conflicts)}
	if a.JSON() && len(r.Decisions) > 0 {
		view["decisions"] = appjson.Decisions(r.Decisions)
	} else if err := printDecisions(a, r.Decisions); err != nil {
		return err
	}
	if err := a.Result(view, text); err != nil || len(r.Conflicts) == 0 {
		return err
	}
	f := cli.Fail("give each new event its own id; to withdraw a wrong one, see granary app retract and "+
		"granary import undo", "app send: %s not stored", cli.Plural(len(r.Conflicts), "event"))
	for _, i := range r.Conflicts {
		f.Fields = append(f.Fields,
			cli.FieldProblem{Field: fmt.Sprintf("events[%d]", i), Problem: "its id has been used with other values"})
	}
	return f
}

func readEvent(cmd *cobra.Command, a *cli.App, arg string) (string, error) {
	events, err := readEvents(cmd, a, arg)
	if err != nil {
		return "", err
	} else if len(events) != 1 {
		return "", cli.Usage(cmd, "%s takes one event, but got %d", cmd.CommandPath(), len(events))
	}
	return events[0], nil
}

// readEvents splits an argument, or standard input for "-", into events.
func readEvents(cmd *cobra.Command, a *cli.App, arg string) (events []string, err error) {
	data := []byte(arg)
	if arg == "-" {
		if a.Screen.InTerminal {
			fmt.Fprintln(a.Err, "type JSON; Ctrl-D ends")
		}
		if data, err = charset.ReadAll(a.In, client.MaxBatchBytes); err != nil {
			return nil, err
		} else if len(data) > client.MaxBatchBytes {
			return nil, cli.Fail(importHint, "the input is larger than %d MiB", client.MaxBatchBytes>>20)
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	for {
		var value json.RawMessage
		err := decoder.Decode(&value)
		values := []json.RawMessage{value}
		if err == nil && value[0] == '[' {
			values = nil
			err = json.Unmarshal(value, &values)
		}
		switch {
		case errors.Is(err, io.EOF) && len(events) > 0:
			return events, nil
		case errors.Is(err, io.EOF):
			return nil, cli.Usage(cmd, "the input has no events")
		case err != nil:
			f := cli.Usage(cmd, "event %d is not valid JSON: %w", len(events)+1, err)
			f.Next = `put JSON in single quotes, as in '{"card":"c1"}', or ` + importHint
			return nil, f
		}
		for _, v := range values {
			events = append(events, string(v))
		}
	}
}
