package lists

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// maxUploadPages can be released in one turn.
	maxUploadPages = 1000
	// errorTextRows is the size up to which the first request of an upload may have a whole error message.
	errorTextRows = 100
	// announcedBytes is the size from which nodes get prefetchTime to load a list before decisions need it.
	announcedBytes = 1 << 20
	prefetchTime   = 2 * app.MaxAge

	packingPoll = 200 * time.Millisecond
)

// webPage matches the start of an error page that a client has split into rows.
var webPage = regexp.MustCompile(`(?i)^\s*<(?:!doctype|\?xml|html)[\s>]`)

// upload names the pages that the earlier requests of a replacement have stored. Any node can continue it.
type upload struct {
	id    string
	pages int
}

func parseUpload(token string) (upload, error) {
	if token == "" {
		return upload{id: "u" + rand.Text()}, nil
	}
	id, count, _ := strings.Cut(token, ".")
	pages, err := strconv.Atoi(count)
	if err != nil || pages < 0 || pages > maxUploadPages || !spec.ValidName(id) {
		return upload{}, answer.Invalid(InvalidList, "upload_token", "is not from an earlier response")
	}
	return upload{id, pages}, nil
}

func (l *namedList) partKey(id string, index int) string {
	return fmt.Sprintf("%s/%s/%s/%d", l.app, l.Declared.Name, id, index)
}

// pageKey is never the key of a list's part, whatever token a client sends.
func (l *namedList) pageKey(u upload, index int) string { return l.partKey("upload-"+u.id, index) }

// Replace is AppService.ReplaceList.
func (s *Service) Replace(ctx context.Context, req *appv1.ReplaceListRequest) (*appv1.ReplaceListResponse, error) {
	u, err := parseUpload(req.UploadToken)
	if err != nil {
		return nil, err
	}
	l, err := s.openToChange(ctx, req.App, req.List)
	if err != nil {
		return nil, err
	}
	if l.undeclared != nil && len(req.Rows)+u.pages > 0 {
		return nil, l.undeclared
	}
	if u.pages == 0 && len(req.Rows) > 0 && webPage.MatchString(req.Rows[0].GetKey()) {
		return nil, answer.Invalid(InvalidList, "rows[0]", "is the start of a web page; download the list again")
	}
	rows, err := l.parseRows(req.Rows)
	if err != nil {
		return nil, err
	}
	if u.pages == 0 && (!req.More || len(rows) <= errorTextRows) {
		err = s.refuseErrorText(ctx, l, req.Rows)
		if err != nil {
			return nil, err
		}
	}
	if req.More {
		return s.storePages(ctx, l, u, rows)
	}
	size, err := s.finishUpload(ctx, l, u, rows, req.SeenRevision)
	if err == nil && size == 0 {
		err = s.noteCleared(ctx, req.App, req.List)
	}
	if err != nil {
		return nil, err
	}
	return &appv1.ReplaceListResponse{Size: size}, s.awaitNodes(ctx, req.App)
}

func (l *namedList) parseRows(rows []*appv1.ListRow) (_ []table.Row, err error) {
	format, parsed := plan.ListFormat{Declared: l.Declared, Stored: l.Declared}, make([]table.Row, len(rows))
	for i, row := range rows {
		parsed[i], err = format.Parse(row)
		if err == nil {
			err = l.checkPin(format, parsed[i])
		}
		if err != nil {
			return nil, answer.Invalid(InvalidList, fmt.Sprintf("rows[%d]", i), "%v", err)
		}
	}
	return parsed, nil
}

// refuseErrorText catches a failed download. A list may have such phrases as keys, so it refuses only a new one that
// is alone or would halve the list.
func (s *Service) refuseErrorText(ctx context.Context, l *namedList, rows []*appv1.ListRow) error {
	if len(rows) == 0 || len(rows) > 1 && 2*len(rows) >= int(l.state.GetRows()) {
		return nil
	}
	key := rows[0].GetKey()
	if !plan.IsErrorText(strings.TrimSpace(key)) {
		return nil
	}
	current, err := s.loadTable(ctx, l.state)
	if err != nil {
		return err
	}
	if _, listed := current.Find(key); listed {
		return nil
	}
	return answer.Invalid(InvalidList, "rows[0]",
		"looks like an error message; download the list again, or if that is a key, add it to the list first")
}

func (s *Service) storePages(ctx context.Context, l *namedList, u upload, rows []table.Row,
) (*appv1.ReplaceListResponse, error) {
	for _, page := range table.Pack(table.Sorted(rows)) {
		if u.pages == maxUploadPages {
			return nil, answer.Invalid(InvalidList, "rows", "an upload may have at most %d requests; send more rows in each",
				maxUploadPages)
		}
		page.Spec = l.Declared
		err := s.grains.Ask(ctx, app.ListPartGrain(l.pageKey(u, u.pages)), page, nil)
		if err != nil {
			return nil, err
		}
		u.pages++
	}
	return &appv1.ReplaceListResponse{UploadToken: fmt.Sprintf("%s.%d", u.id, u.pages)}, nil
}

// startPacking admits one call at a time, because each holds a whole list in memory.
func (s *Service) startPacking() bool { return s.packing.CompareAndSwap(false, true) }

func (s *Service) finishUpload(ctx context.Context, l *namedList, u upload, last []table.Row, seen string,
) (size uint32, _ error) {
	for !s.startPacking() {
		err := s.pause(ctx, packingPoll)
		if err != nil {
			return 0, err
		}
	}
	defer s.packing.Store(false)
	install := &pb.InstallList{List: &pb.NamedList{Spec: l.Declared}, ExpectedRevision: seen, Write: newWrite(ctx)}
	for i := range u.pages {
		install.Pages = append(install.Pages, l.pageKey(u, i))
	}
	rows, err := s.readPages(ctx, l, install.Pages)
	if err != nil {
		return 0, err
	}
	rows = table.Sorted(append(rows, last...))
	if l.isAt(seen) {
		reply, err := s.install(ctx, l, install, rows)
		if !reply.GetConflict() {
			return reply.GetRows(), err
		}
		l, err = s.openList(ctx, l.app, l.Declared.Name)
		if err != nil {
			return 0, err
		}
	}
	if l.isAt(seen) {
		return 0, answer.Outcome(actors.Unavailable, "storing the list took too long; try again")
	}
	return uint32(len(rows)), s.refuseOtherRows(ctx, l, install.List.Spec, rows)
}

func (s *Service) readPages(ctx context.Context, l *namedList, keys []string) (rows []table.Row, _ error) {
	var pages table.Parts
	for _, key := range keys {
		page := &pb.ListPart{}
		err := s.grains.Get(ctx, app.ListPartGrain(key), page)
		switch {
		case err != nil:
			return nil, err
		case page.Text == "":
			return nil, answer.Invalid(InvalidList, "upload_token", "the upload has ended or expired; start it again")
		case !proto.Equal(page.Spec, l.Declared):
			return nil, answer.Invalid(InvalidList, "upload_token", "the list's declaration has changed; upload it again")
		}
		pages = append(pages, page)
		rows = slices.AppendSeq(rows, table.Table{Parts: table.Parts{page}}.After(""))
		if err := l.checkSize(rows, pages); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// checkSize refuses a list before its parts are written.
func (l *namedList) checkSize(rows []table.Row, parts table.Parts) error {
	err := listkind.CheckListSize(l.all,
		&pb.NamedList{Spec: l.Declared, Rows: uint32(len(rows)), Bytes: uint64(parts.Bytes())})
	if err != nil {
		return answer.Invalid(InvalidList, "rows", "%v", err)
	}
	return nil
}

// install writes sorted rows as new parts, adds them to the event, and sends that.
func (s *Service) install(ctx context.Context, l *namedList, e *pb.InstallList, rows []table.Row,
) (*pb.ListWritten, error) {
	parts, id := table.Pack(rows), rand.Text()
	if err := l.checkSize(rows, parts); err != nil {
		return nil, err
	}
	e.Started, e.List.Rows, e.List.Bytes = s.apps.Now().UnixMicro(), uint32(len(rows)), uint64(parts.Bytes())
	for i, part := range parts {
		e.List.Parts = append(e.List.Parts, l.partKey(id, i))
		stored, err := s.storePart(ctx, e.List.Parts[i], part)
		if err != nil {
			return nil, err
		}
		e.Entries = append(e.Entries, stored)
	}
	if e.List.Bytes >= announcedBytes {
		err := s.grains.Ask(ctx, app.ListsGrain(l.app), &pb.AnnounceListParts{Parts: e.List.Parts}, nil)
		if err == nil {
			err = s.pause(ctx, prefetchTime)
		}
		if err != nil {
			return nil, err
		}
	}
	a, err := s.apps.LoadFresh(ctx, l.app)
	if err != nil {
		return nil, err
	}
	if a.State.Deletions != l.deletions { // the parts may have been deleted too
		return nil, answer.Invalid(InvalidList, "app", "was deleted while its list was stored")
	}
	reply := &pb.ListWritten{}
	return reply, s.askLists(ctx, l.app, "rows", e, reply)
}

func (s *Service) storePart(ctx context.Context, key string, part *pb.ListPart) (*pb.EntryRef, error) {
	e, err := s.grains.Event(app.ListPartGrain(key), part)
	if err != nil {
		return nil, err
	}
	results, err := s.grains.StartCommit(ctx, []actors.Event{e}, shardcall.CommitOptions{}).Wait(ctx)
	if err != nil {
		return nil, err
	}
	r := results[0]
	if refusal := answer.Outcome(r.Outcome, r.Reason); refusal != nil {
		return nil, refusal
	}
	return &pb.EntryRef{Shard: r.Position.Lineage, Index: r.Position.Index}, nil
}
