package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/client/cloudevents"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/app"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/pbwire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A value, which is an element of a list or a member of an object, takes as little as two bytes in a request and a
// hundred times as many once it is decoded. So the gateway screens a large request first: it checks the role for the
// app, and counts the values without allocating.
const (
	screenedBytes = 32 << 10
	maxValues     = 1 << 17
)

// valueLimits has the exceptions to maxValues among the methods of apps.
var valueLimits = map[string]int{
	appv1.AppService_SendEvents_FullMethodName:  intake.MaxValues,
	appv1.AppService_ReplaceList_FullMethodName: intake.MaxValues,
	appv1.AppService_EditList_FullMethodName:    1 << 15,
}

// screenProto checks a protobuf request before it is decoded.
func (e *endpoint) screenProto(ctx context.Context, data []byte) error {
	if len(data) <= screenedBytes {
		return nil
	}
	request := e.NewMessage().ProtoReflect().Descriptor()
	var name []byte
	if field := request.Fields().ByName("app"); field != nil {
		name = pbwire.Bytes(data, field.Number())
	}
	err := e.screenRole(ctx, string(name))
	limit := e.valueLimit(ctx)
	// Apps' requests use the generated decoder, which does not limit the nesting of their objects.
	if err != nil || len(data) <= limit && !e.ofApps() {
		return err
	}
	values, err := pbwire.CountValues(request, data, maxBodyNesting)
	switch {
	case errors.Is(err, pbwire.ErrTooDeep):
		return intake.TooDeep("request")
	case err != nil:
		return api.Malformed(err)
	}
	return e.checkValues(values, limit)
}

// screenJSON checks the JSON form of a request message before it is decoded.
func (e *endpoint) screenJSON(ctx context.Context, body []byte) error {
	if len(body) <= screenedBytes {
		return nil
	}
	err := e.screenRole(ctx, gjson.GetBytes(body, "app").Str)
	if err != nil {
		return err
	}
	return e.screenValues(ctx, body)
}

// screenRoute checks the request of a route before it is parsed.
func (e *endpoint) screenRoute(route api.Route, r *http.Request, body []byte) error {
	if len(body) <= screenedBytes {
		return nil
	}
	err := e.screenRole(r.Context(), r.PathValue("app"))
	staysText := route.Pattern == app.EventsRoute.Pattern && !cloudevents.IsHTTP(r.Header)
	if err != nil || staysText {
		return err
	}
	return e.screenValues(r.Context(), body)
}

// screenValues checks any JSON before it is decoded.
func (e *endpoint) screenValues(ctx context.Context, body []byte) error {
	limit := e.valueLimit(ctx)
	if len(body) <= limit {
		return nil
	}
	shape := surveyJSON(body)
	if shape.values > limit && shape.depth > maxBodyNesting {
		return intake.TooDeep("request")
	}
	return e.checkValues(shape.values, limit)
}

// screenRole anticipates [endpoint.authorize] for a method of one app. It cannot if an interceptor may change the app.
func (e *endpoint) screenRole(ctx context.Context, name string) error {
	head := e.NewMessage().ProtoReflect()
	field := head.Descriptor().Fields().ByName("app")
	if field == nil || e.Access.Target == nil || e.g.interceptor != nil {
		return nil
	}
	head.Set(field, protoreflect.ValueOfString(name))
	return e.g.guard.Authorize(ctx, e.Access.Action, e.Access.Target(head.Interface()))
}

func (e *endpoint) ofApps() bool { return strings.HasPrefix(e.Path, "/granary.app.") }

func (e *endpoint) valueLimit(ctx context.Context) int {
	if e.Access.Action == auth.Publish && !e.ofApps() {
		return batchValues(ctx, e.g.guard)
	}
	return cmp.Or(valueLimits[e.Path], maxValues)
}

// batchValues is the limit for publishing to grains and topics. It is lower for a key that has only roles for apps.
func batchValues(ctx context.Context, guard *api.Guard) int {
	beyondApps := func(r auth.Role) bool { return r.App == "" }
	if guard == nil || slices.ContainsFunc(api.CallerOf(ctx).Principal.Roles, beyondApps) {
		return intake.MaxValues
	}
	return maxValues
}

func (e *endpoint) checkValues(values, limit int) error {
	if values <= limit {
		return nil
	}
	reason := answer.RequestTooLarge
	if e.Access.Action == auth.Publish || e.Access.Action == auth.Label {
		reason = answer.TooManyEvents
	}
	return intake.TooManyValues(reason, limit)
}

// jsonShape has the depth of a JSON text, its number of values, and the number of objects that stand where events do.
type jsonShape struct{ depth, values, events int }

// surveyJSON does not validate. It counts one value too many for an empty list or object.
func surveyJSON(data []byte) (shape jsonShape) {
	depth := 0
	for i := 0; i < len(data); i++ {
		switch data[i] {
		case '"':
			i = endOfText(data, i)
		case ',':
			shape.values++
		case '{', '[':
			if data[i] == '{' && depth == 2 {
				shape.events++
			}
			depth++
			shape.values++
			shape.depth = max(shape.depth, depth)
		case '}', ']':
			depth--
		}
	}
	return shape
}

// endOfText returns the index of the quote that closes the one at an index.
func endOfText(data []byte, at int) int {
	for at++; at < len(data) && data[at] != '"'; at++ {
		if data[at] == '\\' {
			at++
		}
	}
	return at
}
