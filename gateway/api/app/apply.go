package app

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// maxLineBytes bounds the message and the author of a version, which every node's copy of the app holds.
	maxLineBytes = 256
	// warningTimeout keeps an unavailable shard or archive from holding up an apply.
	warningTimeout = 3 * time.Second
)

func (s *Service) applyApp(ctx context.Context, req *appv1.ApplyAppRequest) (*appv1.ApplyAppResponse, error) {
	file, err := s.Apps.Registry.ParseRequest(ctx, req, func(name string) error {
		return s.Guard.Authorize(ctx, auth.Admin, api.Target{App: name})
	})
	if err != nil {
		return nil, err
	}
	if err := checkLine("message", req.Message); err != nil {
		return nil, err
	}
	if err := checkLine("author", req.Author); err != nil {
		return nil, err
	}
	file.Replaces, file.Message = req.ExpectedVersion, req.Message
	author := req.Author
	if s.Guard != nil {
		caller := api.CallerOf(ctx).Principal
		author, file.AuthorName = caller.String(), caller.DisplayName
	}
	res, err := s.Apps.Registry.Apply(ctx, file, req.DryRun, author)
	if err != nil {
		return nil, err
	}
	s.addWarnings(ctx, res, file, author)
	return res, nil
}

func checkLine(field, text string) error {
	if len(text) > maxLineBytes || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return answer.Invalid(answer.MalformedRequest, field, "must be one line of at most %d bytes", maxLineBytes)
	}
	return nil
}

// addWarnings adds the warnings that need earlier versions or other apps.
func (s *Service) addWarnings(ctx context.Context, res *appv1.ApplyAppResponse, file *registry.File, author string) {
	timeout := warningTimeout
	if deadline, ok := ctx.Deadline(); ok { // the version may be applied, so the response must arrive
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if file.Replaces == nil && !res.Unchanged { // a caller that names the version has seen it
		undone, err := s.Apps.Registry.Undone(ctx, file.Spec, res.Version-1, author)
		if err != nil {
			undone = append(undone, "this may undo changes of other authors, whose versions could not be read")
		}
		res.Warnings = append(res.Warnings, undone...)
		res.Risky = res.Risky || len(undone) > 0
	}
	taken, err := s.Apps.Registry.TakenTables(ctx, file.Spec)
	if err != nil {
		taken = []string{"the names of the SQL tables could not be checked; apply the file again to check them"}
	}
	res.Warnings = append(res.Warnings, taken...)
}

// withoutFile identifies an applied file by its hash. The app's history has the text.
func withoutFile(req, res any) string {
	in := req.(*appv1.ApplyAppRequest)
	out, _ := res.(*appv1.ApplyAppResponse)
	return fmt.Sprintf("app:%q version:%d dry_run:%t sha256:%x", out.GetApp(), out.GetVersion(), in.DryRun,
		sha256.Sum256([]byte(in.Source)))
}
