package app

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/granary-dev/granary/client/cloudevents"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/api"
	"github.com/granary-dev/granary/internal/apps"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// EventsRoute is SendEvents as plain JSON or CloudEvents.
var EventsRoute = api.NewRoute("POST /apps/{app}/events/{event}", parseEvents, renderEvents)

func parseEvents(r *http.Request, body []byte, req *appv1.SendEventsRequest) error {
	query, err := parseQuery(r.URL.RawQuery, "wait")
	if err != nil {
		return err
	} else if query.Has("wait") && query.Get("wait") != "all" {
		return answer.Invalid(answer.InvalidWait, "wait", `must be "all", or be left out`)
	}
	req.App, req.Event = r.PathValue("app"), r.PathValue("event")
	if req.WaitAll = query.Has("wait"); cloudevents.IsHTTP(r.Header) {
		return parseCloudEvents(r.Header, body, req)
	}
	req.BatchId = r.Header.Get("Idempotency-Key")
	req.Events, err = splitEvents(body)
	return err
}

// splitEvents returns the unchanged text of each value in a JSON array, or in a sequence such as NDJSON.
func splitEvents(body []byte) (events []string, _ error) {
	if body = trimBody(body); len(body) == 0 {
		return nil, answer.Invalid(answer.MalformedRequest, "body", "is empty; send a JSON object or an array of them")
	}
	d, inArray := json.NewDecoder(bytes.NewReader(body)), body[0] == '['
	if inArray {
		_, _ = d.Token() // the bracket
	}
	for event := (json.RawMessage{}); d.More(); events = append(events, string(event)) {
		if len(events) == apps.MaxRequestEvents {
			return nil, apps.TooManyEvents()
		} else if err := d.Decode(&event); err != nil {
			return nil, answer.Invalid(apps.InvalidEvent, fmt.Sprintf("events[%d]", len(events)),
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
	return bytes.Trim(bytes.TrimPrefix(body, []byte("\ufeff")), " \t\r\n")
}

func renderEvents(_ *appv1.SendEventsRequest, res *appv1.SendEventsResponse) (int, []byte) {
	out := object{}.with("accepted", int64(res.Accepted)).with("duplicates", int64(len(res.Duplicates)))
	if len(res.Conflicts) == 0 {
		return http.StatusOK, out.close()
	}
	message := fmt.Sprintf("events[%d] was not stored: its id was used before with another body", res.Conflicts[0])
	if n := len(res.Conflicts); n > 1 {
		message += fmt.Sprintf(" (conflicts lists all %d such events)", n)
	}
	if res.Accepted > 0 || len(res.Duplicates) > 0 {
		message += "; the other events were stored"
	}
	return http.StatusConflict, out.with("conflicts", res.Conflicts).
		with("code", "already_exists").with("reason", answer.IDConflict).with("message", message).close()
}
