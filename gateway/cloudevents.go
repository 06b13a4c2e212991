package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/client/cloudevents"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// cloudEventsPath takes CloudEvents 1.0 by HTTP: structured, batched and binary.
const cloudEventsPath = "/v1/events"

// cloudEvents publishes the events of one request. Whoever sends CloudEvents looks at the status of the answer and at
// nothing else, so it is a success only if every event is one; a status that asks for a retry is preferred to one that
// does not. Trying again is safe: each event has an id.
func (g *Gateway) cloudEvents(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		refuse(asStatus{w, http.StatusMethodNotAllowed}, &answer.Refusal{Code: codes.Unimplemented,
			Reason: answer.UnsupportedContent, Message: "CloudEvents must be sent with POST"})
		return
	}
	body, refusal := readBody(w, r)
	if refusal != nil {
		refuseContent(w, refusal)
		return
	}
	e := g.endpoints[granaryv1.EventService_Publish_FullMethodName]
	if err := e.screenValues(r.Context(), body); err != nil {
		refuse(w, answer.Of(err))
		return
	}
	events, batched, err := cloudevents.FromHTTP(r.Header, body, intake.MaxEvents)
	if err != nil {
		refuseContent(w, malformedCloudEvent(err))
		return
	}
	in := &publishRequest{mayBeEmpty: true}
	in.Events, in.Bytes = events, len(body)
	out := &granaryv1.PublishResponse{}
	if len(events) > 0 || g.interceptor != nil { // an empty batch needs no node, but an interceptor may refuse it
		res, err := e.serveUnary(g.callContext(r), in, nil)
		if err != nil {
			refuse(w, inCloudEvents(answer.Of(err), batched))
			return
		}
		out = res.(*granaryv1.PublishResponse)
	}
	if failed := worst(out); failed != nil {
		refuseStatus(w, failed)
		return
	}
	respond(w, out)
}

// refuseContent answers 415 for an unsupported media type or encoding, as CloudEvents and Connect require.
func refuseContent(w http.ResponseWriter, r *answer.Refusal) {
	if r.Reason == answer.UnsupportedContent {
		r.Code, w = codes.InvalidArgument, asStatus{w, http.StatusUnsupportedMediaType}
	}
	refuse(w, r)
}

// asStatus answers with a status of HTTP's own where that says more than the one that Connect has for a code.
type asStatus struct {
	http.ResponseWriter
	status int
}

// WriteHeader is of http.ResponseWriter.
func (a asStatus) WriteHeader(int) { a.ResponseWriter.WriteHeader(a.status) }

// malformedCloudEvent is the refusal of a request that holds no CloudEvents.
func malformedCloudEvent(err error) *answer.Refusal {
	var bad *cloudevents.Error
	if !errors.As(err, &bad) {
		return answer.Of(err)
	}
	field, reason := bad.Field, answer.MalformedRequest
	switch field {
	case "":
		field = "body"
	case "Content-Type":
		reason = answer.UnsupportedContent
	}
	return answer.Invalid(reason, field, "%s", bad.Problem)
}

// inCloudEvents gives a refusal the names that its fields have in a CloudEvent.
func inCloudEvents(r *answer.Refusal, batched bool) *answer.Refusal {
	out := *r
	out.Violations = slices.Clone(r.Violations)
	for i := range out.Violations {
		v := &out.Violations[i]
		renamed := cloudEventField(v.Field, batched)
		out.Message = strings.Replace(out.Message, v.Field, renamed, 1)
		v.Field = renamed
	}
	return &out
}

func cloudEventField(field string, batched bool) string {
	rest, ok := strings.CutPrefix(field, "events[")
	if !ok {
		return field
	}
	place, rest, _ := strings.Cut(rest, "].")
	switch {
	case rest == "grain":
		rest = "subject"
	case strings.HasPrefix(rest, "payload"):
		rest = "data" + strings.TrimPrefix(rest, "payload")
	case strings.HasPrefix(rest, "headers["):
		rest = strings.TrimSuffix(strings.TrimPrefix(rest, "headers["), "]")
	}
	if batched {
		return "[" + place + "]." + rest
	}
	return rest
}

// worst is the status of the event that matters most: of one that may be tried again, else of the first that failed; nil
// if none did. Its message says how many there are.
func worst(out *granaryv1.PublishResponse) *spb.Status {
	var worst *spb.Status
	failed, at := 0, 0
	for i, r := range out.GetResults() {
		s := r.GetStatus()
		if s.GetCode() == int32(codes.OK) {
			continue
		}
		failed++
		if worst == nil || retryable(s) && !retryable(worst) {
			worst, at = s, i
		}
	}
	if failed == 0 || len(out.GetResults()) == 1 {
		return worst
	}
	return &spb.Status{Code: worst.GetCode(), Details: worst.GetDetails(), Message: fmt.Sprintf(
		"[%d]: %s (%d of %d events failed; the others were applied and are deduplicated by id on retry)",
		at, worst.GetMessage(), failed, len(out.GetResults()))}
}

func retryable(s *spb.Status) bool {
	switch codes.Code(s.GetCode()) {
	case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded, codes.Aborted:
		return true
	}
	return false
}
