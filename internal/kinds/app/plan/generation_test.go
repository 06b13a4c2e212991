package plan

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestGenerationsOfARankedEntity(t *testing.T) {
	const source = `
app: a
events:
  view: {fields: {item: string, sku: string}}
  buy: {fields: {item: {type: string, from: product}, sku: string}}
  home: {fields: {visitor: string, cart: [string]}}
entities:
  item: {key: item, features: {n: {count: view}}}
rank: {home: {each: item, from: request, score: item.n}}
`
	app := &pb.App{Active: resolve(t, &pb.App{}, source).Version}
	moved := "item: {type: string, from: code}"
	for _, c := range []struct {
		changes    []string
		generation uint32
		warning    string
	}{
		{[]string{"count: view", "count: buy"}, 0, ""},
		{[]string{"from: product", "from: code"}, 0, "the key of item changes in buy events"},
		{[]string{"item: string", moved, "from: product", "from: code"}, 1, "were old keys of item"},
	} {
		r := resolve(t, app, strings.NewReplacer(c.changes...).Replace(source))
		generation, warnings := spec.Find(r.Version.Spec.Entities, "item").Generation, strings.Join(Warnings(app, r), "\n")
		if generation != c.generation || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%q: generation %d with the warnings %q", c.changes, generation, warnings)
		}
	}
}
