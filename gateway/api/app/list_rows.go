package app

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var (
	editListRoute    = api.NewRoute("POST /apps/{app}/lists/{name}/edit", parseListEdit, renderListEdit)
	replaceListRoute = api.NewRoute("POST /apps/{app}/lists/{name}/replace", parseReplacement, renderReplacement)
	listRowsRoute    = api.NewRoute("GET /apps/{app}/lists/{name}/rows", parseListRows, renderListRows)
)

func (s *Service) editList(ctx context.Context, req *appv1.EditListRequest) (*appv1.EditListResponse, error) {
	return s.Apps.Lists.Edit(s.withAuthor(ctx), req)
}

func (s *Service) replaceList(ctx context.Context, req *appv1.ReplaceListRequest) (*appv1.ReplaceListResponse, error) {
	return s.Apps.Lists.Replace(s.withAuthor(ctx), req)
}

func (s *Service) getListRows(ctx context.Context, req *appv1.GetListRowsRequest) (*appv1.GetListRowsResponse, error) {
	var after string
	page, err := api.OpenPage(req, api.ListToken, "rows/"+req.App+"/"+req.List, func(cursor []byte) bool {
		after = string(cursor)
		return true
	})
	if err != nil {
		return nil, err
	}
	res, next, err := s.Apps.Lists.Rows(ctx, req, after, page.Limit)
	if next != "" {
		res.NextPageToken = page.Token([]byte(next))
	}
	return res, err
}

func auditListEdit(req, res any) string {
	in := req.(*appv1.EditListRequest)
	out, _ := res.(*appv1.EditListResponse)
	var added []string
	for _, row := range in.Add {
		added = append(added, row.GetKey())
	}
	return fmt.Sprintf("app:%q list:%q changed:%d add:%s remove:%s", excerpt.Of(in.App), excerpt.Of(in.List),
		out.GetChanged(), fewKeys(added), fewKeys(in.Remove))
}

func auditReplacement(req, res any) string {
	in := req.(*appv1.ReplaceListRequest)
	out, _ := res.(*appv1.ReplaceListResponse)
	return fmt.Sprintf("app:%q list:%q rows:%d more:%t size:%d", excerpt.Of(in.App), excerpt.Of(in.List), len(in.Rows),
		in.More, out.GetSize())
}

func parseListEdit(r *http.Request, body []byte, req *appv1.EditListRequest) error {
	var in struct {
		Add    appjson.ListRows
		Remove []string
		Merge  bool
	}
	err := decodeStrictly(trimBody(body), &in)
	if err != nil {
		return answer.Invalid(answer.MalformedRequest, "body",
			`want {"add": [ROW], "remove": [STRING], "merge": BOOL}: %v`, err)
	}
	req.App, req.List = r.PathValue("app"), r.PathValue("name")
	req.Add, req.Remove, req.Merge = in.Add, in.Remove, in.Merge
	_, err = parseQuery(r.URL.RawQuery)
	return err
}

func renderListEdit(_ *appv1.EditListRequest, res *appv1.EditListResponse) (int, []byte) {
	return http.StatusOK, appjson.Object{}.With("changed", res.Changed).With("size", res.Size).Close()
}

func parseReplacement(r *http.Request, body []byte, req *appv1.ReplaceListRequest) error {
	var in struct {
		Rows        *appjson.ListRows
		More        bool
		UploadToken string
	}
	err := decodeStrictly(trimBody(body), &in)
	if err == nil && in.Rows == nil { // a mistake must not clear the list
		err = errors.New("rows is missing")
	}
	if err != nil {
		return answer.Invalid(answer.MalformedRequest, "body",
			`want {"rows": [ROW], "more": BOOL, "uploadToken": STRING}: %v`, err)
	}
	req.App, req.List = r.PathValue("app"), r.PathValue("name")
	req.Rows, req.More, req.UploadToken = *in.Rows, in.More, in.UploadToken
	_, err = parseQuery(r.URL.RawQuery)
	return err
}

func renderReplacement(_ *appv1.ReplaceListRequest, res *appv1.ReplaceListResponse) (int, []byte) {
	if res.UploadToken != "" {
		return http.StatusOK, appjson.Object{}.With("uploadToken", res.UploadToken).Close()
	}
	return http.StatusOK, appjson.Object{}.With("size", res.Size).Close()
}

func parseListRows(r *http.Request, _ []byte, req *appv1.GetListRowsRequest) error {
	query, err := parseQuery(r.URL.RawQuery, "page_token", "find")
	req.App, req.List, req.Find = r.PathValue("app"), r.PathValue("name"), query.Get("find")
	req.PageSize, req.PageToken = api.MaxPage, query.Get("page_token")
	if query.Has("find") && req.Find == "" { // all rows would look like a match
		return answer.Invalid(lists.InvalidList, "find", "is empty")
	}
	return err
}

func renderListRows(_ *appv1.GetListRowsRequest, res *appv1.GetListRowsResponse) (int, []byte) {
	rows := make([]appjson.Object, len(res.Rows))
	for i, row := range res.Rows {
		rows[i] = appjson.ListRow(row)
	}
	out := appjson.Object{}.With("rows", rows).With("size", res.Size)
	if res.NextPageToken != "" {
		out = out.With("nextPageToken", res.NextPageToken)
	}
	return http.StatusOK, out.Close()
}
