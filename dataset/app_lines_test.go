package dataset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestLineItemsBecomeOneEvent(t *testing.T) {
	parsed, err := spec.Parse(`{app: a, edition: 2, entities: {x: {key: id, features: {n: {count: e}}}},
  events: {e: {fields: {id: string, items: [string], cents: int}, id: id, store: all}}}`)
	schema := &AppSchema{Warn: func(string) {}}
	if err != nil || schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e") != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ rows, events, rejected, problem string }{
		{"o,a,5, p,c,1, o,b,5,", "[o [a b] 5][p [c] 1]", "", ""},
		{"o,a,5,x o,b,,", "[o [a b] 5]", "", ""},
		{"o,a,5, o,b,5, o,a,5, o,b,5,", "[o [a b] 5]", "", ""},
		{"o,a,5, o,b,6, p,c,1,", "[p [c] 1]", "23", "pass --map cents=COLUMN"},
		{"o,a,5,x o,b,5,y", "", "23", `"note"; pass --ignore`},
		{"o,a,abc, o,b,, p,c,1,", "[p [c] 1]", "23", "as line 2, which is bad"},
		{"o,a,5, p,c,1, o,b,abc, o,d,5,", "[p [c] 1]", "425", "as line 4, which is bad"},
		{"o,a,5, o,a|b,5,", "[o [a] 5]", "3", "but other values"},
		{"o,a,5, o,a,6,", "[o [a] 5]", "3", "but other values"},
	} {
		var events, rejected, problem string
		o := Options{Reject: func(e *tabular.RowError) error {
			rejected += fmt.Sprint(e.Line)
			problem = e.Problem
			return nil
		}}
		file := "id,items,cents,note\n" + strings.ReplaceAll(c.rows, " ", "\n") + "\n"
		set, err := schema.Read(t.Context(), strings.NewReader(file), o)
		if err != nil {
			t.Fatal(err)
		}
		for e := range set.All() {
			events += fmt.Sprint(schema.Event().Read(e.JSON)[:3])
		}
		set.Close()
		if events != c.events || rejected != c.rejected || !strings.Contains(problem, c.problem) {
			t.Errorf("%s: got %s, and rejected the lines %q: %s", c.rows, events, rejected, problem)
		}
	}
}
