package plan_test

import (
	"fmt"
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
