package appload

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"
	"github.com/tidwall/gjson"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// HTTP sends single events to the plain JSON routes of some nodes in turn, without retries. Its responses have only
// what a run counts.
type HTTP struct {
	transport http.Transport
	addresses []string
	sent      atomic.Uint64
}

// NewHTTP keeps a connection open for each of some callers.
func NewHTTP(addresses []string, callers int) *HTTP {
	return &HTTP{addresses: addresses, transport: http.Transport{MaxIdleConnsPerHost: callers, DisableCompression: true}}
}

// Close closes the idle connections.
func (h *HTTP) Close() { h.transport.CloseIdleConnections() }

// SendEvents sends the first event of a request.
func (h *HTTP) SendEvents(ctx context.Context, r *appv1.SendEventsRequest, _ ...grpc.CallOption,
) (*appv1.SendEventsResponse, error) {
	body, err := h.post(ctx, r.App+"/events/"+r.Event, r.BatchId, r.Events[0])
	if err != nil {
		return nil, err
	}
	d := &appv1.Decision{Id: body["id"].Str, Outcome: body["outcome"].Str, Unavailable: texts(body["unavailable"]),
		Row: &appv1.FeatureRow{Incomplete: make([]uint32, len(body["incomplete"].Array()))}}
	for _, score := range body["scores"].Map() {
		if score.Type == gjson.Null {
			d.Scores = append(d.Scores, &appv1.Score{})
		}
	}
	return &appv1.SendEventsResponse{Decisions: []*appv1.Decision{d},
		Duplicates: make([]uint32, min(1, body["duplicates"].Uint()))}, nil
}

// Rank asks for a list.
func (h *HTTP) Rank(ctx context.Context, r *appv1.RankRequest, _ ...grpc.CallOption) (*appv1.RankResponse, error) {
	body, err := h.post(ctx, r.App+"/rank/"+r.Event, r.RequestId, r.Json)
	if err != nil {
		return nil, err
	}
	list := &appv1.Ranking{Id: body["id"].Str, Variant: body["variant"].Str, Fallback: body["fallback"].Bool(),
		Unavailable: texts(body["unavailable"]), Offset: uint32(body["offset"].Uint())}
	for _, item := range body["items"].Array() {
		list.Items = append(list.Items, &appv1.RankedItem{Key: item.Get("key").String(), Source: item.Get("source").Str,
			Explored: item.Get("explored").Bool(), Pinned: item.Get("pinned").Bool()})
	}
	return &appv1.RankResponse{Ranking: list, Duplicate: body["duplicate"].Bool()}, nil
}

func texts(array gjson.Result) (all []string) {
	for _, element := range array.Array() {
		all = append(all, element.Str)
	}
	return all
}

// post returns the members of a response, or an error with a gRPC status.
func (h *HTTP) post(ctx context.Context, route, id, event string) (map[string]gjson.Result, error) {
	address := h.addresses[h.sent.Add(1)%uint64(len(h.addresses))]
	response, body, err := h.roundTrip(ctx, "http://"+address+"/apps/"+route, id, event)
	switch {
	case err != nil && rpcretry.Ended(ctx):
		return nil, status.FromContextError(ctx.Err()).Err()
	case err != nil:
		return nil, status.Error(codes.Unavailable, err.Error())
	case response.StatusCode == http.StatusOK:
		return body.Map(), nil
	}
	var code connect.Code
	if code.UnmarshalText([]byte(body.Get("code").Str)) != nil || code == 0 {
		return nil, status.Error(codes.Unknown, "HTTP status "+response.Status)
	}
	reason := body.Get(`details.#(type=="google.rpc.ErrorInfo").debug.reason`)
	if !reason.Exists() {
		reason = body.Get("reason")
	}
	refusal, err := status.New(codes.Code(code), body.Get("message").Str).
		WithDetails(&errdetails.ErrorInfo{Reason: reason.Str})
	if err != nil {
		return nil, err
	}
	return nil, refusal.Err()
}

func (h *HTTP) roundTrip(ctx context.Context, url, id, event string) (*http.Response, gjson.Result, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(event))
	if err != nil {
		return nil, gjson.Result{}, err
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {id}}
	response, err := h.transport.RoundTrip(request)
	if err != nil {
		return nil, gjson.Result{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response, gjson.ParseBytes(body), err
}
