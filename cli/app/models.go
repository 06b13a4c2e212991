package app

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cluster/routing/intake"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const (
	// maxModelFile is above the limit that [registry.ReadModel] reports.
	maxModelFile = 64 << 20
	// requestOverhead leaves room for a request's other fields.
	requestOverhead = 4 << 10
)

// File is a checked app file with its imported models. Make it with [ReadFile].
type File struct {
	Source string
	Spec   *appv1.Spec
	// Models has the imported models by digest.
	Models map[string]*treesv1.Ensemble
	// contents has their files by digest.
	contents map[string][]byte
}

func (f *File) readModel(dir, path string) (digest string, _ []*treesv1.Input, _ error) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	in, err := os.Open(path)
	if err != nil {
		return "", nil, err
	}
	defer in.Close()
	data, err := io.ReadAll(io.LimitReader(in, maxModelFile))
	if err != nil {
		return "", nil, err
	}
	digest, model, err := registry.ReadModel(data)
	f.Models[digest], f.contents[digest] = model, data
	return digest, model.GetInputs(), err
}

// ModelFiles returns the imported models for a request that also has the source. It sends only the digest of a model
// that the app has already, so an app can have more models than fit into one request.
func (f *File) ModelFiles(ctx context.Context, conn grpc.ClientConnInterface) (files []*appv1.ModelFile, _ error) {
	if len(f.Models) == 0 {
		return nil, nil
	}
	app, err := fetch(ctx, conn, f.Spec.App)
	if err != nil && !cli.AsFailure(err).HasCode(codes.NotFound) {
		return nil, err
	}
	stored := slices.Concat(app.GetActive().GetSpec().GetModels(), app.GetPending().GetSpec().GetModels())
	var sizes []string
	total := len(f.Source) + requestOverhead
	for _, m := range f.Spec.Models {
		if m.Digest == "" || slices.ContainsFunc(files, func(f *appv1.ModelFile) bool { return f.Path == m.File }) {
			continue
		}
		file := &appv1.ModelFile{Path: m.File, Digest: m.Digest}
		if !slices.ContainsFunc(stored, func(s *appv1.ModelSpec) bool { return s.Digest == m.Digest }) {
			file.Digest, file.Data = "", compress(f.contents[m.Digest])
			sizes = append(sizes, m.File+" "+cli.BytesText(uint64(len(file.Data))))
		}
		files, total = append(files, file), total+file.SizeVT()
	}
	if total <= intake.MaxBytes {
		return files, nil
	}
	next := "train fewer or smaller trees"
	if len(sizes) > 1 {
		next = "add the models in separate applies; one that the app has is not sent again"
	}
	return nil, cli.Fail(next, "the compressed models (%s) and the app file exceed the %d MiB of a request",
		strings.Join(sizes, ", "), intake.MaxBytes>>20)
}

func compress(data []byte) []byte {
	if bytes.HasPrefix(data, []byte("\x1f\x8b")) {
		return data
	}
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(data) // a buffer cannot fail
	_ = w.Close()
	return out.Bytes()
}
