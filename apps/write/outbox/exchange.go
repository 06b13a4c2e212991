package outbox

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/messaging/connector/endpoint"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// errErased stops a request that would otherwise reach another resource, or lose a filter.
var errErased = errors.New("an erasure has removed a part of the request's path, query or headers")

var cookieHeaders = []string{"cookie", "set-cookie", "set-cookie2"}

// requestOf uses the endpoint's current URL, if the app still declares it.
func requestOf(s *appv1.Spec, q *pb.Request) (endpoint.Request, error) {
	r := endpoint.Request{To: endpoint.Endpoint{App: s.App, Name: q.Endpoint, URL: q.Url}, ID: q.IdempotencyKey,
		SignedID: q.IdempotencyKey, Method: Method(q), Header: http.Header{}}
	// Standard Webhooks signs ID.TIME.BODY, so an id must have no dot. That starts with the new defaults, because
	// a rolling upgrade repeats the attempts that it interrupts, and their ids must not change.
	if s.Defaults > 0 {
		r.SignedID = strings.ReplaceAll(r.ID, ".", "%2E")
	}
	if declared := spec.Find(s.Endpoints, q.Endpoint); declared != nil {
		r.To.URL = declared.Url
	}
	err := addBody(&r, q)
	if err == nil && q.Http != nil {
		err = addChoices(&r, q.Http)
	}
	return r, err
}

// Method returns that of an HTTP request.
func Method(q *pb.Request) string { return cmp.Or(q.Http.GetMethod(), http.MethodPost) }

func addBody(r *endpoint.Request, q *pb.Request) error {
	if q.Args == "" {
		return nil
	}
	if !q.Http.GetForm() {
		r.Header.Set("Content-Type", "application/json")
		r.Body = []byte(q.Args)
		return nil
	}
	fields, err := document.Decode(q.Args)
	if err != nil {
		return err
	}
	form, err := document.Form(fields)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Body = []byte(form)
	return err
}

func addChoices(r *endpoint.Request, h *pb.Http) error {
	path, pathErr := decodeChoice(h.Path)
	query, queryErr := decodeChoice(h.Query)
	headers, headersErr := decodeChoice(h.Headers)
	err := cmp.Or(pathErr, queryErr, headersErr)
	if err != nil {
		return err
	}
	for _, segment := range path.Children {
		r.Path = append(r.Path, document.Text(segment))
	}
	for _, header := range headers.Children {
		r.Header.Set(header.Name, document.Text(header))
	}
	r.Query, err = document.Query(query)
	return err
}

func decodeChoice(text string) (*pb.Node, error) {
	n, err := document.Decode(cmp.Or(text, document.Object))
	if err == nil && hasNull(n) {
		return nil, errErased
	}
	return n, err
}

func hasNull(n *pb.Node) bool { return n.Json == "null" || slices.ContainsFunc(n.Children, hasNull) }

// resultOf returns the result that a then gets, as JSON.
func resultOf(res endpoint.Response) string {
	headers := &pb.Node{Json: document.Object}
	for name, values := range res.Header {
		name = strings.ToLower(name)
		if !slices.Contains(cookieHeaders, name) {
			value := strings.ToValidUTF8(strings.Join(values, ", "), "\ufffd")
			headers.Children = append(headers.Children, &pb.Node{Name: name, Json: document.Quote(value)})
		}
	}
	document.SortMembers(headers)
	// A name with a space is not canonical, so two may differ only in case.
	headers.Children = slices.CompactFunc(headers.Children, func(a, b *pb.Node) bool { return a.Name == b.Name })
	return fmt.Sprintf(`{"body":%s,"headers":%s,"status":%d}`, parseBody(string(res.Body)), document.JSON(headers),
		res.Status)
}

// parseBody returns JSON: null for an empty body, and a string for one that a script cannot take as JSON.
func parseBody(body string) string {
	body = charset.TrimMark(body)
	if strings.TrimSpace(body) == "" {
		return "null"
	}
	value, err := document.Parse(body)
	if err == nil {
		text := document.JSON(value)
		_, err = document.Decode("[[" + text + "]]") // as deep as it will be in the arguments of then
		if err == nil {
			return text
		}
	}
	return document.Quote(strings.ToValidUTF8(body, "\ufffd"))
}
