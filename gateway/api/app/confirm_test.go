package app_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestStricterFieldIsTriedOnRecentEvents(t *testing.T) {
	t.Parallel()
	const file = `{app: a, events: {e: {fields: {k: int, a: int, b: int}}, other: {fields: {k: int}}},
entities: {k: {key: k, features: {n: {count: e}}}}}`
	requiring := func(field string) string {
		return strings.Replace(file, field+": int", field+": {type: int, required: true}", 1)
	}
	_, c := testapp.Serve(t)
	c.Apply(file)
	c.Send("other", `{"k":1}`)
	c.Send("e", `{"k":1,"a":1,"b":1}`, `{"k":2,"a":1}`, `{"k":3,"a":1}`)

	_, err := c.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: requiring("b")})
	if err == nil || answer.FromStatus(err).Reason != registry.ConfirmationRequired ||
		!strings.Contains(err.Error(), "e.b becomes required; this would have refused 2 of 3 recent events") {
		t.Errorf("got %v", err)
	}
	res, err := c.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: requiring("a")})
	if res.GetVersion() != 2 || res.Risky || !strings.Contains(fmt.Sprint(res.Warnings), "refused 0 of 3") {
		t.Errorf("got %v, %v", res, err)
	}

	c.Send("e", slices.Repeat([]string{`{"k":4,"a":1}`}, 1200)...)
	res = c.Apply(requiring("b"))
	if !res.Risky || !strings.Contains(fmt.Sprint(res.Harms), " of 1000 recent events") {
		t.Errorf("got %v", res)
	}
}
