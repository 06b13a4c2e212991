package app

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var (
	changeListsRoute = api.NewRoute("POST /apps/{app}/lists/{name}", parseListChange, renderListChange)
	getListsRoutes   = []api.Route{
		api.NewRoute("GET /apps/{app}/lists", parseLists, renderLists),
		api.NewRoute("GET /apps/{app}/lists/{name}", parseLists, renderLists),
	}
)

func (s *Service) changeLists(ctx context.Context, req *appv1.ChangeListsRequest) (*appv1.ChangeListsResponse, error) {
	return s.Apps.Lists.Change(s.withAuthor(ctx), req)
}

// withAuthor makes the caller the author of a change to a list, if the node knows its callers.
func (s *Service) withAuthor(ctx context.Context) context.Context {
	if s.Guard == nil {
		return ctx
	}
	caller := api.CallerOf(ctx).Principal
	return lists.WithAuthor(ctx, lists.Author{Principal: caller.String(), Name: caller.DisplayName})
}

// withFewKeys keeps a long list out of the audit log.
func withFewKeys(req, res any) string {
	in := req.(*appv1.ChangeListsRequest)
	out, _ := res.(*appv1.ChangeListsResponse)
	return fmt.Sprintf("app:%q action:%v name:%q duration:%v shorten:%t changed:%d keys:%s", excerpt.Of(in.App),
		in.Action, excerpt.Of(in.Name), in.Duration.AsDuration(), in.Shorten, out.GetChanged(), fewKeys(in.Keys))
}

// fewKeys returns the number of keys, and the first ones.
func fewKeys(keys []string) string {
	const most = 10
	var first []string
	for _, key := range keys[:min(most, len(keys))] {
		first = append(first, excerpt.Of(key))
	}
	return fmt.Sprintf("%d %q", len(keys), first)
}

func (s *Service) getLists(ctx context.Context, req *appv1.GetListsRequest) (*appv1.GetListsResponse, error) {
	after := &appv1.ListEntry{}
	scope := "lists/" + req.App + "/" + req.Name + "/" + req.KeyPrefix
	page, err := api.OpenPage(req, api.ListToken, scope, func(cursor []byte) (ok bool) {
		after.Name, after.Key, ok = strings.Cut(string(cursor), "/")
		return ok
	})
	if err != nil {
		return nil, err
	}
	res := &appv1.GetListsResponse{}
	res.Entries, err = s.Apps.Lists.Entries(ctx, req, after, page.Limit+1)
	if len(res.Entries) > page.Limit {
		last := res.Entries[page.Limit-1]
		res.Entries, res.NextPageToken = res.Entries[:page.Limit], page.Token([]byte(last.Name+"/"+last.Key))
	}
	return res, err
}

func parseListChange(r *http.Request, body []byte, req *appv1.ChangeListsRequest) error {
	req.App, req.Name = r.PathValue("app"), r.PathValue("name")
	var in struct {
		Action  string
		Keys    []string
		For     *string
		Shorten bool
	}
	if err := decodeStrictly(trimBody(body), &in); err != nil {
		return answer.Invalid(answer.MalformedRequest, "body",
			`want {"action": "block", "allow" or "unlist", "keys": [STRING], "for": DURATION}: %v`, err)
	}
	req.Keys, req.Action = in.Keys, appv1.ListAction(appv1.ListAction_value["LIST_ACTION_"+strings.ToUpper(in.Action)])
	req.Shorten = in.Shorten
	if in.For != nil {
		d, err := duration.Parse(*in.For)
		if err != nil {
			return answer.Invalid(lists.InvalidList, "for", "want a duration such as 30m, 24h or 7d; got %q",
				excerpt.Of(*in.For))
		}
		req.Duration = durationpb.New(d)
	}
	_, err := parseQuery(r.URL.RawQuery)
	return err
}

func renderListChange(_ *appv1.ChangeListsRequest, res *appv1.ChangeListsResponse) (int, []byte) {
	out := appjson.Object{}.With("changed", res.Changed)
	if res.Kept > 0 {
		out = out.With("kept", res.Kept)
	}
	return http.StatusOK, out.Close()
}

func parseLists(r *http.Request, _ []byte, req *appv1.GetListsRequest) error {
	query, err := parseQuery(r.URL.RawQuery, "page_token")
	req.App, req.Name = r.PathValue("app"), r.PathValue("name")
	req.PageSize, req.PageToken = api.MaxPage, query.Get("page_token")
	return err
}

func renderLists(_ *appv1.GetListsRequest, res *appv1.GetListsResponse) (int, []byte) {
	entries := make([]appjson.Object, len(res.Entries))
	for i, e := range res.Entries {
		entries[i] = appjson.ListEntry(e)
	}
	out := appjson.Object{}.With("entries", entries)
	if res.NextPageToken != "" {
		out = out.With("nextPageToken", res.NextPageToken)
	}
	return http.StatusOK, out.Close()
}
