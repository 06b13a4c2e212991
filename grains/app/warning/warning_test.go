package warning

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const file = `
app: a
events:
  e: {fields: {id: string, at: time, user: string, n: int, x: double, ok: bool}, id: id, time: at}
entities:
  user: {key: user, features: {total: {sum: e.n, over: 1d, where: x > 0}}}
  pair: {key: [user, n], features: {seen: {count: e}}}
`

func resolve(t testing.TB, app *pb.App, text string) plan.Resolution {
	t.Helper()
	s, err := spec.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return plan.Resolve(app, plan.WithGenerations(app, s), app.Changed+10)
}

func TestStoredMembersStay(t *testing.T) {
	whole := strings.Replace(file, "time: at}", "time: at, store: all}", 1)
	app := &pb.App{Active: resolve(t, &pb.App{}, whole).Version}
	declared := resolve(t, app, file)
	if got := fmt.Sprint(OfVersion(app, declared)); !strings.Contains(got, "keep their undeclared members") {
		t.Errorf("got %s", got)
	}
}
