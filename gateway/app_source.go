package gateway

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"

	"connectrpc.com/connect"
	"github.com/tidwall/gjson"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/apps/write/source"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	sourcePattern = "POST /apps/{app}/sources/{source...}"
	// segmentSuffix is what Segment's libraries append to the URL that they are given.
	segmentSuffix = "/v1/batch"

	// Anyone can send a body that awaits verification, so the large ones share a budget. Small ones need none, so that
	// slow strangers cannot keep out the usual deliveries.
	smallBody       = 64 << 10
	unverifiedBytes = 64 << 20
)

// sendToSource is SourceService.SendToSource.
func (pub *publisher) sendToSource(ctx context.Context, req *appv1.SendToSourceRequest,
) (*appv1.SendToSourceResponse, error) {
	cost := int64(min(req.SizeVT()+costOfEvent, minInFlight))
	if !pub.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer pub.budget.Release(cost)
	// A caller over HTTP must not avoid the signature by choosing the method's own path instead of sourceRoute.
	if _, atMethodPath := connect.CallInfoForHandlerContext(ctx); atMethodPath {
		err := pub.apps.Sources.VerifyRequest(ctx, req)
		if err != nil {
			return nil, err
		}
	}
	d, err := pub.apps.Sources.Unpack(ctx, req)
	if err != nil {
		return nil, err
	}
	n := d.Events()
	pub.metrics.events.Add(float64(n))
	pub.charge(ctx, n-1) // the call itself counted as one
	if n >= bulkEvents {
		return pub.apps.Sources.Commit(ctx, d, pacedRouter{pub.router, pub, connectionOf(ctx)}, true)
	}
	ticket, refusal := pub.admitCall(ctx, nil, n, cost)
	if refusal != nil {
		return nil, refusal
	}
	defer pub.finishCall(ctx, ticket)
	return pub.apps.Sources.Commit(ctx, d, holdingRouter{pub.router, pub, ticket}, false)
}

// sourceRoute is SendToSource over HTTP, where a signature can stand in for a credential.
type sourceRoute struct {
	*endpoint
	unverified *semaphore.Weighted
}

func (g *Gateway) routeSources() {
	e := g.endpoints[appv1.SourceService_SendToSource_FullMethodName]
	g.routes.handle(sourcePattern, api.Access{Signed: true}, sourceRoute{e, semaphore.NewWeighted(unverifiedBytes)})
}

func (s sourceRoute) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	req := &appv1.SendToSourceRequest{App: r.PathValue("app"),
		Source: strings.TrimSuffix(r.PathValue("source"), segmentSuffix)}
	found, res, err := s.send(w, r, req)
	if err != nil {
		if answer.Of(err).Code == codes.Unauthenticated && s.g.guard != nil {
			// Some senders wait for a challenge before they send their password.
			w.Header()["Www-Authenticate"] = []string{`Basic realm="granary"`, `Bearer realm="granary"`}
		}
		refuse(w, answer.Of(err))
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	if found.Verify == spec.VerifyAdyen || found.Verify == spec.VerifyAdyenPlatform {
		w.Header().Set("Content-Type", "text/plain")
		_, _ = w.Write([]byte("[accepted]"))
		return
	}
	out := appjson.Object{}.With("accepted", int64(res.Accepted)).With("duplicates", int64(res.Duplicates))
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(out.With("ignored", int64(res.Ignored)).Close(), '\n'))
}

// send completes a request and serves it.
func (s sourceRoute) send(w http.ResponseWriter, r *http.Request, req *appv1.SendToSourceRequest,
) (*source.Source, *appv1.SendToSourceResponse, error) {
	if err := s.g.awaitNode(r.Context()); err != nil {
		return nil, nil, err
	}
	found, err := s.g.publisher.apps.Sources.Find(r.Context(), req.App, req.Source)
	if err != nil {
		return nil, nil, err
	}
	if found == nil {
		return nil, nil, s.refuseUnknown(r, req)
	}
	var ctx context.Context
	if found.Verify != "" {
		ctx, req.Body, err = s.bySignature(r, found)
	} else {
		ctx, req.Body, err = s.byCredential(w, r, found)
	}
	if err != nil {
		return nil, nil, err
	}
	req.Headers = map[string]string{}
	for _, name := range found.Headers() {
		req.Headers[name] = strings.ToValidUTF8(r.Header.Get(name), "?")
	}
	res, err := s.serveUnary(api.WithResponse(s.g.callContext(r.WithContext(ctx)), w), s.inputOf(req), nil)
	if err != nil {
		return nil, nil, err
	}
	return found, res.(*appv1.SendToSourceResponse), nil
}

func callOf(r *http.Request) auth.Call { return auth.Call{Method: r.URL.Path, Remote: r.RemoteAddr} }

// admit answers a stranger in the same way whether or not the app and the source exist.
func (s sourceRoute) admit(r *http.Request, app string) (context.Context, error) {
	if s.g.guard == nil {
		return r.Context(), nil
	}
	ctx, err := s.g.admit(r.Context(), s.Path, s.Access, callOf(r), r.Header.Values("Authorization"), r.TLS)
	if err == nil {
		return ctx, s.g.guard.Authorize(ctx, auth.Publish, api.Target{App: app})
	}
	refusal := answer.Of(err)
	if refusal.Reason == answer.CredentialMissing {
		refusal.Message = "the request has neither an API key nor a valid signature; check the URL, and that granary " +
			"app secret has set the source's secret; the node's audit log has the cause"
	}
	return ctx, refusal
}

func (s sourceRoute) refuseUnknown(r *http.Request, req *appv1.SendToSourceRequest) error {
	ctx, err := s.admit(r, req.App)
	if err != nil { // the response does not say so
		_ = s.g.guard.Deny(callOf(r), &answer.Refusal{Code: codes.NotFound, Reason: source.UnknownSource,
			Message: "no such app or source"})
	} else {
		err = s.g.publisher.apps.Sources.CheckSource(ctx, req.App, req.Source)
	}
	return cmp.Or(err, error(answer.Outcome(actors.Unavailable, "the source is new; try again")))
}

func (s sourceRoute) byCredential(w http.ResponseWriter, r *http.Request, found *source.Source,
) (context.Context, []byte, error) {
	if s.g.guard != nil && r.Header.Get("Authorization") == "" {
		release, err := s.reserve(r)
		if err != nil {
			return nil, nil, err
		}
		defer release()
		takeWriteKey(r)
	}
	ctx, err := s.admit(r, found.App)
	if err != nil {
		return nil, nil, err
	}
	body, refusal := readBody(w, r)
	if refusal != nil {
		return nil, nil, refusal
	}
	return ctx, withoutCredential(body, r), nil
}

// withoutCredential removes a caller's JWT or Basic credential from its body. Ingestion finds API keys by their form.
func withoutCredential(body []byte, r *http.Request) []byte {
	const shortest = 64 // a cluster without credentials accepts any header
	_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if _, isKey := auth.KeyID(token); isKey || len(token) < shortest {
		return body
	}
	return bytes.ReplaceAll(body, []byte(token), []byte("redacted"))
}

// takeWriteKey copies an API key from the body, where some of Segment's libraries send it, to the header.
func takeWriteKey(r *http.Request) {
	start, _ := io.ReadAll(io.LimitReader(r.Body, intake.MaxBytes)) // the next reader meets an error again
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(start), r.Body))
	key := gjson.GetBytes(start, "writeKey").Str
	if _, isKey := auth.KeyID(key); isKey {
		r.Header.Set("Authorization", "Bearer "+key)
	}
}

// reserve takes room for a body that is read before its sender is known.
func (s sourceRoute) reserve(r *http.Request) (release func(), _ error) {
	size := r.ContentLength
	switch {
	case size < 0 || size > intake.MaxBytes:
		size = intake.MaxBytes
	case size <= smallBody:
		size = 0
	}
	if !s.unverified.TryAcquire(size) {
		return nil, answer.Overloaded()
	}
	return func() { s.unverified.Release(size) }, nil
}

func (s sourceRoute) bySignature(r *http.Request, found *source.Source) (context.Context, []byte, error) {
	release, err := s.reserve(r)
	if err != nil {
		return nil, nil, err
	}
	defer release()
	ctx, guard := r.Context(), s.g.guard
	body, err := s.g.publisher.apps.Sources.Verify(ctx, found, r.Header, func() ([]byte, error) { return rawBody(r) })
	if guard == nil || err != nil && answer.Of(err).RetryAfter > 0 {
		return ctx, body, err
	}
	c := callOf(r)
	if err != nil { // only the app's publishers learn the cause
		cause := guard.Deny(c, answer.Of(err))
		_, err = s.admit(r, found.App)
		return nil, nil, cmp.Or(err, error(cause))
	}
	c.Principal = auth.SourceOf(found.App, found.Name)
	return api.WithCaller(ctx, c), body, s.g.meter(c)
}

// rawBody does not decompress, which would let a stranger cause much work with a small request.
func rawBody(r *http.Request) ([]byte, error) {
	if coding := r.Header.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return nil, answer.Invalid(answer.UnsupportedContent, "Content-Encoding", "a signed delivery must not be compressed")
	}
	if r.ContentLength > intake.MaxBytes {
		return nil, tooLarge()
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, intake.MaxBytes))
	if err != nil {
		return nil, unreadable("body", err)
	}
	return body, nil
}
