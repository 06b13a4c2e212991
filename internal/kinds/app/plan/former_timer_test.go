package plan_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A former timer that does not compile would stop its app.
func TestFormerTimersOfEveryKeyCompile(t *testing.T) {
	const dir = "../spec/testdata"
	read := func(_, path string) (string, error) {
		text, err := os.ReadFile(filepath.Join(dir, path))
		return string(text), err
	}
	source, err := read("", "every-key.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file, _, err := spec.CheckWith(source, nil, read)
	if err != nil {
		t.Fatal(err)
	}
	app := &pb.App{Active: plan.Resolve(&pb.App{}, file, 1).Version}
	all := plan.FormerTimersAfter(app, &pb.Version{Spec: &appv1.Spec{}}, 2)
	if len(all) == 0 || len(all) != len(spec.Timers(file)) {
		t.Fatalf("got %d former timers", len(all))
	}
	for _, former := range all {
		_, err := plan.Compile(&pb.Version{Spec: former.Spec})
		if err != nil {
			t.Errorf("%s: %v", former.Timer.Name, err)
		}
	}
}
