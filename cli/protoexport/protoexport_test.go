package protoexport

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/catalog"
)

// export checks that every import is exported too, and returns the files by import path.
func export(t *testing.T, kinds ...*grains.Definition) map[string][]byte {
	t.Helper()
	dir := t.TempDir()
	names, err := Write(dir, kinds, false)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, name := range names {
		if files[name], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`(?m)^import .*"(.+)";`).FindAllSubmatch(files[name], -1) {
			if !slices.Contains(names, string(match[1])) {
				t.Errorf("%s imports %s, which was not exported", name, match[1])
			}
		}
	}
	return files
}

func TestBuiltinFilesKeepComments(t *testing.T) {
	const root = "../../proto/"
	files := export(t, catalog.Definitions()...)
	api, _ := filepath.Glob(root + "granary/v1/*.proto")
	for _, name := range append(api, "granary/account/v1/account.proto", "google/rpc/error_details.proto") {
		if files[strings.TrimPrefix(name, root)] == nil {
			t.Errorf("%s was not exported", name)
		}
	}
	for name, got := range files {
		if want, _ := os.ReadFile(root + name); strings.HasPrefix(name, "granary/") && !bytes.Equal(got, want) {
			t.Errorf("%s differs from its source; embed it in proto/proto.go", name)
		}
	}
}

func TestAppFilesLackTheReleaseOptions(t *testing.T) {
	text := string(export(t, kinds.All()...)["granary/app/v1/spec.proto"])
	if strings.Contains(text, "added)") || strings.Contains(text, "\nextend ") ||
		!strings.Contains(text, "// The app's name.\n  string app = 1;") {
		t.Errorf("got %.2000s", text)
	}
}

func TestCustomKind(t *testing.T) {
	handler := func(*grains.Turn, *apipb.Api, *grpc_health_v1.HealthCheckRequest) error { return nil }
	files := export(t, grains.Kind[*apipb.Api]{
		Name: "custom", Version: 1, Handlers: grains.Handlers[*apipb.Api]{grains.On(handler)},
	}.MustDefine())
	for name, want := range map[string]string{
		"google/protobuf/api.proto":   "message Api {",
		"grpc/health/v1/health.proto": "message HealthCheckRequest {",
	} {
		if !bytes.Contains(files[name], []byte(want)) {
			t.Errorf("%s lacks %q", name, want)
		}
	}
	if files["granary/account/v1/account.proto"] != nil {
		t.Error("exported a kind that is not in the catalog")
	}
}

func TestOverwrite(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		if _, err := Write(dir, nil, false); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "granary/v1/event.proto")
	if err := os.WriteFile(path, []byte("edited"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Write(dir, nil, false)
	if text, _ := os.ReadFile(path); !errors.Is(err, ErrDiffers) || string(text) != "edited" {
		t.Errorf("without overwrite: error %v, content %.20q", err, text)
	}
	_, err = Write(dir, nil, true)
	if text, _ := os.ReadFile(path); err != nil || string(text) == "edited" {
		t.Errorf("with overwrite: error %v, content %.20q", err, text)
	}
}
