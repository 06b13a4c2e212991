package app

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/client/cloudevents"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/charset"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// EventsRoute is SendEvents as plain JSON or CloudEvents.
var EventsRoute = api.Route{Pattern: "POST /apps/{app}/events/{event}",
	Parse: func(r *http.Request, body []byte, req proto.Message) (api.Render, error) {
		batched, err := parseEvents(r, body, req.(*appv1.SendEventsRequest))
		return func(_, res any) (int, []byte) { return renderEvents(res.(*appv1.SendEventsResponse), batched) }, err
	}}

// eventParameters has the values that each parameter may have, and the reason for refusing others.
var eventParameters = []struct {
	name, reason string
	values       []string
}{
	{"decisions", answer.MalformedRequest, []string{"none"}},
	{"history", answer.MalformedRequest, []string{"true", "false"}},
	{"wait", answer.InvalidWait, []string{"all"}},
}

// jsonLines matches the media types of NDJSON. Only they tell one line of it from a single object.
var jsonLines = regexp.MustCompile(`(?i)^application/(x-)?(ndjson|jsonl|json-?lines)\b`)

// parseEvents also reports whether the body has the form of a batch, whatever its length.
func parseEvents(r *http.Request, body []byte, req *appv1.SendEventsRequest) (batched bool, _ error) {
	query, err := parseQuery(r.URL.RawQuery, "wait", "decisions", "history")
	if err != nil {
		return false, err
	}
	for _, p := range eventParameters {
		if query.Has(p.name) && !slices.Contains(p.values, query.Get(p.name)) {
			return false, answer.Invalid(p.reason, p.name, "must be %q, or be left out", p.values[0])
		}
	}
	req.App, req.Event, req.ListConflicts = r.PathValue("app"), r.PathValue("event"), true
	req.WaitAll, req.OmitDecisions, req.History = query.Has("wait"), query.Has("decisions"), query.Get("history") == "true"
	if cloudevents.IsHTTP(r.Header) {
		return parseCloudEvents(r.Header, body, req)
	}
	req.BatchId = r.Header.Get("Idempotency-Key")
	req.Events, err = splitEvents(body)
	return len(req.Events) != 1 || trimBody(body)[0] == '[' || isJSONLines(r.Header.Get("Content-Type")), err
}

func isJSONLines(mediaType string) bool {
	return mediaType != "application/json" && jsonLines.MatchString(mediaType)
}

// splitEvents returns the unchanged text of each value in a JSON array, or in a sequence such as NDJSON.
func splitEvents(body []byte) (events []string, _ error) {
	if body = trimBody(body); len(body) == 0 {
		return nil, answer.Invalid(answer.MalformedRequest, "body", "is empty; send a JSON object or an array of them")
	}
	inArray := body[0] == '['
	if !inArray && json.Valid(body) { // a decoder would allocate several times the size of a single event
		return []string{string(body)}, nil
	}
	d := json.NewDecoder(bytes.NewReader(body))
	if inArray {
		_, _ = d.Token() // the bracket
	}
	for event := (json.RawMessage{}); d.More(); events = append(events, string(event)) {
		if len(events) == registry.MaxRequestEvents {
			return nil, ingest.TooManyEvents()
		} else if err := d.Decode(&event); err != nil {
			return nil, answer.Invalid(registry.InvalidEvent, fmt.Sprintf("events[%d]", len(events)),
				"the event is not valid JSON: %v", err)
		}
	}
	if inArray {
		if _, err := d.Token(); err != nil {
			return nil, answer.Invalid(answer.MalformedRequest, "body", "the array lacks its closing bracket")
		}
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, answer.Invalid(answer.MalformedRequest, "body", "has unexpected text after %d events", len(events))
	}
	return events, nil
}

// trimBody also removes the byte order mark that Windows programs write.
func trimBody(body []byte) []byte {
	return bytes.Trim(charset.TrimMark(body), " \t\r\n")
}

func renderEvents(res *appv1.SendEventsResponse, batched bool) (int, []byte) {
	out := make(appjson.Object, 0, 48+appjson.SizeOfDecisions(res.Decisions))
	out = out.With("accepted", int64(res.Accepted)).With("duplicates", int64(len(res.Duplicates)))
	if len(res.Decisions) > 0 && batched {
		out = out.WithDecisions(res.Decisions)
	} else if len(res.Decisions) > 0 {
		out = out.WithDecision(res.Decisions[0])
	}
	if len(res.Warnings) > 0 {
		out = out.With("warnings", res.Warnings)
	}
	if len(res.Conflicts) == 0 {
		return http.StatusOK, out.Close()
	}
	return http.StatusConflict, out.With("conflicts", res.Conflicts).With("code", "already_exists").
		With("reason", answer.IDConflict).With("message", Conflict(res).Message).Close()
}

// Conflict returns the error for a response that has conflicts.
func Conflict(res *appv1.SendEventsResponse) *answer.Refusal {
	const cause = "its id was used before with another body"
	r := &answer.Refusal{Code: codes.AlreadyExists, Reason: answer.IDConflict,
		Message: fmt.Sprintf("events[%d] was not stored: %s", res.Conflicts[0], cause)}
	if n := len(res.Conflicts); n > 1 {
		r.Message += fmt.Sprintf(" (%d events have such an id)", n)
	}
	if res.Accepted > 0 || len(res.Duplicates) > 0 {
		r.Message += "; the other events were stored"
	}
	for _, i := range res.Conflicts {
		r.Violations = append(r.Violations, answer.Violation{Field: fmt.Sprintf("events[%d]", i), Description: cause})
	}
	return r
}
