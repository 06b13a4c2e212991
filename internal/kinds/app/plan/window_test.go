package plan_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const windowFile = `
app: a
edition: 2
events:
  pay: {fields: {id: string, at: time, card: string, cents: int}, id: id, time: at}
  reset: {fields: {card: string, ok: bool}}
  other: {fields: {user: string}}
labels: {fraud: {of: pay}}
entities: {card: {key: card, features: {f: {%s}}}}
decide: {pay: {rules: [{name: r, when: "%s", then: decline}]}}
`

func resolveWindow(t *testing.T, app *pb.App, source string) plan.Resolution {
	t.Helper()
	s, err := spec.Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	return plan.Resolve(app, s, 1)
}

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
			warnings := plan.Warnings(&pb.App{}, resolveWindow(t, &pb.App{}, source))
			if _, got, _ := strings.Cut(strings.Join(warnings, ""), "; "); got != want {
				t.Errorf("{%s} in %s: got %q, want %q", c.feature, c.when, warnings, want)
			}
		}
	}
}

func TestOnlySessionAndSinceNeedABackfill(t *testing.T) {
	app := &pb.App{EventTypes: []string{"pay", "reset"}, LastSeries: 1}
	app.Active = resolveWindow(t, &pb.App{}, fmt.Sprintf(windowFile, "count: pay", "cents > 9")).Version
	for key, want := range map[string]bool{"ahead: 1d": false, "ahead: 0s": false, "session: 1h": true,
		"since: reset": true} {
		r := resolveWindow(t, app, fmt.Sprintf(windowFile, "count: pay, "+key, "cents > 9"))
		changes := plan.Changes(app.Active.Spec, r)
		if (r.Since != 0) != want || len(changes) != 1 || changes[0].Detail != "count: pay, "+key {
			t.Errorf("%s: the backfill is %d, and the changes are %v", key, r.Since, changes)
		}
	}
}

func TestInvalidBoundsAreRefused(t *testing.T) {
	for feature, want := range map[string]string{
		"count: pay, ahead: -1s":                          "ahead must be a duration",
		"count: pay, over: [1h, 7d], ahead: 7d":           "ahead may be at most 1d with over: 1h",
		"count: pay, session: 0s":                         "session must be a duration",
		"rate: fraud, session: 1h":                        "not to the label fraud",
		"together: pay.card, by: card, since: reset":      "do not apply to together",
		"count: pay, since: pay":                          "every pay would empty the window",
		"count: pay, since: rest":                         `did you mean "reset"`,
		"count: pay, since: [reset]":                      "since",
		"count: pay, since: other":                        `other has no string field "card"`,
		"count: pay, since: {where: ok}":                  "since needs an event",
		"count: pay, since: {event: reset, where: cents}": "cents",
	} {
		_, err := spec.Parse(fmt.Sprintf(windowFile, feature, "true"))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("{%s}: got %v, want %s", feature, err, want)
		}
	}
}

func TestExamplesHaveAhead(t *testing.T) {
	examples, _ := filepath.Glob("../../../../examples/apps/*/app.yaml")
	pages, _ := filepath.Glob("../../../../docs/*/*.md")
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
			warnings := fmt.Sprint(plan.Warnings(&pb.App{}, plan.Resolve(&pb.App{}, s, 1)))
			if strings.Contains(warnings, "add ahead") {
				t.Errorf("%s: %s", path, warnings)
			}
		}
	}
}
