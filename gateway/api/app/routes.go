package app

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/apps/serve/read"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// RoutePrefix starts the path of every route.
	RoutePrefix = "/apps/"
	// Usage is the advice for a request under [RoutePrefix] that matches no route.
	Usage = "use POST /apps/APP/events/EVENT, GET /apps/APP/events/EVENT/ID, POST /apps/APP/preview/EVENT, " +
		"POST /apps/APP/rank/EVENT, GET or DELETE /apps/APP/entities/ENTITY/KEY, GET or POST /apps/APP/lists/NAME, " +
		"POST /apps/APP/actors/ACTOR/KEY/METHOD, GET or DELETE /apps/APP/actors/ACTOR/KEY, " +
		"GET /apps/APP/messages/ACTOR/KEY, " +
		"POST /apps/APP/retract/EVENT, POST /apps/APP/sources/SOURCE, or GET /apps/APP/stats"

	entityPath = "/apps/{app}/entities/{entity}"
	keyPath    = entityPath + "/{key...}"
)

var (
	featureRoutes = []api.Route{
		api.NewRoute("GET "+keyPath, parseKey, renderKey),
		api.NewRoute("GET "+entityPath, parseKeys, renderKeys),
		api.NewRoute("POST "+entityPath, parseKeys, renderKeys),
	}
	previewRoute = api.NewRoute("POST /apps/{app}/preview/{event}", parsePreview, renderPreview)
	deleteRoute  = api.NewRoute("DELETE "+keyPath, parseDelete, renderDelete)
)

// EscapeKey keeps [http.ServeMux] from redirecting a key with "//" or ".." to another key.
func EscapeKey(u *url.URL) {
	rest, ok := strings.CutPrefix(u.Path, RoutePrefix)
	if !ok || strings.Count(rest, "/") < 3 {
		return
	}
	parts := strings.SplitN(rest, "/", 4)
	for i, part := range parts {
		parts[i] = strings.ReplaceAll(url.PathEscape(part), ".", "%2E")
	}
	u.RawPath = RoutePrefix + strings.Join(parts, "/")
}

// parseQuery refuses what it does not know, because a mistyped parameter would silently change the answer.
func parseQuery(text string, known ...string) (url.Values, error) {
	if text == "" {
		return nil, nil
	}
	query, err := url.ParseQuery(text)
	if err != nil {
		return nil, answer.Invalid(answer.MalformedRequest, "query", "%v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(known, name) {
			return nil, answer.Invalid(answer.MalformedRequest, "query", "%s", spelling.Unknown("parameter", name, known))
		} else if len(query[name]) > 1 && name != "key" && name != "features" && name != "why" {
			return nil, answer.Invalid(answer.MalformedRequest, name, "is given twice")
		}
	}
	return query, nil
}

func parseKey(r *http.Request, _ []byte, req *appv1.GetFeaturesRequest) error {
	query, err := parseQuery(r.URL.RawQuery, "at", "features")
	if err != nil {
		return err
	}
	req.Keys = []string{r.PathValue("key")}
	return parseRead(r, query, req)
}

// parseKeys takes the parameters from the URL, and from a body that is a form or a JSON object.
func parseKeys(r *http.Request, body []byte, req *appv1.GetFeaturesRequest) error {
	form := string(trimBody(body))
	if strings.HasPrefix(form, "{") {
		var err error
		if form, err = formOf(trimBody(body)); err != nil {
			return answer.Invalid(answer.MalformedRequest, "body",
				`want {"keys": [STRING], "at": TIME, "features": [STRING]}: %v`, err)
		}
	}
	query, err := parseQuery(r.URL.RawQuery+"&"+form, "key", "at", "features")
	if err != nil {
		return err
	}
	req.Keys = query["key"]
	return parseRead(r, query, req)
}

func decodeStrictly(body []byte, object any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(object); err != nil {
		return err
	} else if d.InputOffset() < int64(len(body)) {
		return errors.New("unexpected text after the object")
	}
	return nil
}

func formOf(body []byte) (string, error) {
	var in struct {
		Keys, Features []string
		At             *json.RawMessage
	}
	if err := decodeStrictly(body, &in); err != nil {
		return "", err
	}
	form := url.Values{"key": in.Keys, "features": in.Features}
	if in.At != nil {
		text := string(*in.At)
		_ = json.Unmarshal(*in.At, &text) // a number stays as it is
		form.Set("at", text)
	}
	return form.Encode(), nil
}

func parseRead(r *http.Request, query url.Values, req *appv1.GetFeaturesRequest) error {
	req.App, req.Entity = r.PathValue("app"), r.PathValue("entity")
	for _, list := range query["features"] {
		if len(req.Features)+strings.Count(list, ",") >= read.MaxValues {
			return answer.Invalid(answer.RequestTooLarge, "features", "has more than %d names", read.MaxValues)
		}
		req.Features = append(req.Features, strings.Split(list, ",")...)
	}
	var err error
	req.At, err = parseAt(query)
	return err
}

// parseAt returns nil if the query has no time.
func parseAt(query url.Values) (*timestamppb.Timestamp, error) {
	if !query.Has("at") {
		return nil, nil
	}
	text := query.Get("at")
	at, ok := plan.ParseTime(text)
	if i := strings.LastIndexByte(text, ' '); !ok && i > 0 { // the unescaped + of a time zone arrives as a space
		at, ok = plan.ParseTime(text[:i] + "+" + text[i+1:])
	}
	if !ok {
		return nil, answer.Invalid(answer.InvalidTime, "at",
			"want a time such as 2026-03-01T12:00:00Z, or Unix seconds; got %q", excerpt.Of(text))
	}
	return timestamppb.New(at), nil
}

func renderKey(_ *appv1.GetFeaturesRequest, res *appv1.GetFeaturesResponse) (int, []byte) {
	return http.StatusOK, appjson.Object{}.WithRow(res.Features, res.Rows[0]).With("version", int64(res.Version)).Close()
}

func renderKeys(req *appv1.GetFeaturesRequest, res *appv1.GetFeaturesResponse) (int, []byte) {
	entities := make([]appjson.Object, len(res.Rows))
	for i, row := range res.Rows {
		entities[i] = appjson.Object{}.With("key", req.Keys[i]).WithRow(res.Features, row)
	}
	return http.StatusOK, appjson.Object{}.With("entities", entities).With("version", int64(res.Version)).Close()
}

func parsePreview(r *http.Request, body []byte, req *appv1.PreviewEventRequest) error {
	req.App, req.Event, req.Json = r.PathValue("app"), r.PathValue("event"), string(trimBody(body))
	query, err := parseQuery(r.URL.RawQuery, "why", "variant")
	req.Why, req.Variant = query["why"], strings.ToValidUTF8(query.Get("variant"), "?")
	if !utf8.ValidString(strings.Join(req.Why, " ")) {
		return answer.Invalid(answer.MalformedRequest, "why", "must be UTF-8")
	}
	return err
}

func renderPreview(_ *appv1.PreviewEventRequest, res *appv1.PreviewEventResponse) (int, []byte) {
	return http.StatusOK, appjson.Preview(res).Close()
}
