package warning

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const windowFile = `
app: a
edition: 2
events:
  pay: {fields: {id: string, at: time, card: string, cents: int}, id: id, time: at}
  reset: {fields: {card: string, ok: bool}}
labels: {fraud: {of: pay}}
entities: {card: {key: card, features: {f: {%s}}}}
decide: {pay: {rules: [{name: r, when: "%s", then: decline}]}}
`

func TestWarningsOfAhead(t *testing.T) {
	const limit, sequence = "add ahead: 1d to card.f", "add ahead: 0s to card.f"
	for _, c := range []struct{ feature, when, want string }{
		{"sum: pay.cents, over: 1d, outcome: approve", "card.f + cents > 9", limit},
		{"count: pay, over: 1d", "card.f >= 5", limit},
		{"count: pay, over: 1d, rule: r", "card.f == 0", limit},
		{"count: reset, over: 1d", "card.f > 0 && cents > 9", sequence},
		{"since_last: reset", "has(card.f) && card.f < 60", sequence},
		{"last: pay.cents", "has(card.f) && card.f == cents", sequence},
		{"count: pay, over: 1d, ahead: 0s", "card.f >= 5", ""},
		{"count: pay, over: 5m", "card.f >= 5", ""},
		{"count: pay, over: 1d", "card.f == 0", ""},
		{"count: pay, over: 1d", "cents > 9", ""},
		{"count: pay", "card.f >= 5 && cents > 9", ""},
		{"count: reset, over: 30d", "card.f > 3", ""},
		{"count: fraud, over: 30d", "card.f > 0", ""},
		{"last: reset.ok", "has(card.f) && card.f", ""},
	} {
		timed := fmt.Sprintf(windowFile, c.feature, c.when)
		for source, want := range map[string]string{timed: c.want, strings.Replace(timed, ", time: at", "", 1): ""} {
			warnings := OfVersion(&pb.App{}, resolve(t, &pb.App{}, source))
			if _, got, _ := strings.Cut(strings.Join(warnings, ""), "; "); got != want {
				t.Errorf("{%s} in %s: got %q, want %q", c.feature, c.when, warnings, want)
			}
		}
	}
}

func TestExamplesHaveAhead(t *testing.T) {
	examples, _ := filepath.Glob("../../../examples/apps/*/app.yaml")
	pages, _ := filepath.Glob("../../../docs/*/*.md")
	apps := regexp.MustCompile("(?ms)^(app: .*?)(^```|^EOF|\\z)")
	for _, path := range append(examples, pages...) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range apps.FindAllStringSubmatch(string(text), -1) {
			s, err := spec.Parse(match[1])
			if err != nil { // an excerpt
				continue
			}
			warnings := fmt.Sprint(OfVersion(&pb.App{}, plan.Resolve(&pb.App{}, s, 1)))
			if strings.Contains(warnings, "add ahead") {
				t.Errorf("%s: %s", path, warnings)
			}
		}
	}
}
