package app

import (
	"context"
	"fmt"
	"net/http"

	"github.com/granary-dev/granary/apps/revise/retract"
	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxRetractBytes has room for the most and longest ids, and bounds what decoding allocates.
const maxRetractBytes = 512 << 10

var retractRoute = api.NewRoute("POST /apps/{app}/retract/{event}", parseRetraction, renderRetraction)

// Retractions serves RetractionService.
type Retractions struct{ Service *retract.Service }

// Methods implements [api.Service].
func (s *Retractions) Methods() []api.Method {
	return []api.Method{
		api.Unary(appv1.RetractionService_RetractEvents_FullMethodName, "RetractEvents", s.retractEvents).
			Needs(adminApp).HoldsShutdown().AuditedAs(auditRetraction).AlsoAt(retractRoute),
		api.Unary(appv1.RetractionService_UndoImport_FullMethodName, "UndoImport", s.undoImport).
			Needs(adminApp).HoldsShutdown().AuditedAs(auditUndo),
	}
}

func (s *Retractions) retractEvents(ctx context.Context, req *appv1.RetractEventsRequest,
) (*appv1.RetractEventsResponse, error) {
	return s.Service.RetractEvents(ctx, req)
}

func (s *Retractions) undoImport(ctx context.Context, req *appv1.UndoImportRequest) (*appv1.UndoImportResponse, error) {
	return s.Service.UndoImport(ctx, req)
}

func auditRetraction(req, res any) string {
	in := req.(*appv1.RetractEventsRequest)
	out, _ := res.(*appv1.RetractEventsResponse)
	text := fmt.Sprintf("app:%q event:%q retracted:%d ids:%s", excerpt.Of(in.App), excerpt.Of(in.Event),
		len(out.GetRetracted()), fewKeys(in.Ids))
	if in.Owner != "" {
		text += fmt.Sprintf(" owner:%q", excerpt.Of(in.Owner))
	}
	return text
}

func auditUndo(req, res any) string {
	in := req.(*appv1.UndoImportRequest)
	out, _ := res.(*appv1.UndoImportResponse)
	return fmt.Sprintf("app:%q import_id:%q retracted:%d", excerpt.Of(in.App), excerpt.Of(in.ImportId),
		out.GetRetracted())
}

func parseRetraction(r *http.Request, body []byte, req *appv1.RetractEventsRequest) error {
	req.App, req.Event = r.PathValue("app"), r.PathValue("event")
	if len(body) > maxRetractBytes {
		return answer.Invalid(answer.RequestTooLarge, "body", "has %d bytes; at most %d are allowed", len(body),
			maxRetractBytes)
	}
	var in struct {
		IDs             []string
		Owner           string
		ActorsCorrected bool
	}
	if err := decodeStrictly(trimBody(body), &in); err != nil {
		return answer.Invalid(answer.MalformedRequest, "body", `want {"ids": [STRING]}: %v`, err)
	}
	req.Ids, req.Owner, req.ActorsCorrected = in.IDs, in.Owner, in.ActorsCorrected
	_, err := parseQuery(r.URL.RawQuery)
	return err
}

func renderRetraction(_ *appv1.RetractEventsRequest, res *appv1.RetractEventsResponse) (int, []byte) {
	list := func(ids []string) []string { return append([]string{}, ids...) } // nil would be null
	out := appjson.Object{}.With("retracted", list(res.Retracted)).With("alreadyRetracted", list(res.AlreadyRetracted))
	out = out.With("unknown", list(res.Unknown)).With("incompleteKeys", res.IncompleteKeys)
	if len(res.Actors) > 0 {
		out = out.With("actors", res.Actors).With("moreActors", res.MoreActors)
	}
	return http.StatusOK, out.Close()
}
