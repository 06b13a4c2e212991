package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

func withLabels(labels string) string {
	return `
app: a
edition: 2
events:
  pay: {fields: {id: string, card: string}, id: id}
  login: {fields: {id: string, card: string}, id: id}
entities: {card: {key: card, features: {n: {count: pay}}}}
labels: {` + labels + `}`
}

func TestLabelUnlessMakesAFactInEitherOrder(t *testing.T) {
	const abuse, failed = "abuse: {of: pay, unless: failed}", "failed: {of: pay}"
	for _, labels := range []string{abuse + ", " + failed, failed + ", " + abuse} {
		s, err := spec.Parse(withLabels(labels))
		if err != nil {
			t.Fatal(err)
		}
		l := spec.Find(s.Labels, "abuse")
		if l.Unless != "failed" || l.Fact || !spec.Find(s.Labels, "failed").Fact {
			t.Errorf("got %v", s.Labels)
		}
	}
}

func TestLabelUnlessNamesItsProblems(t *testing.T) {
	for labels, want := range map[string]string{
		"x: {of: pay, unless: x}":                          "the label itself",
		"x: {of: pay, unless: faild}, failed: {of: pay}":   `did you mean "failed"`,
		"x: {of: pay, unless: [z]}, z: {of: pay}":          "takes one label",
		"x: {of: pay, unless: z}, z: {of: login}":          "z is a label of login",
		"x: {of: pay, unless: z}, z: {of: pay, unless: x}": "has unless itself",
	} {
		_, err := spec.Parse(withLabels(labels))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", labels, err, want)
		}
	}
}

func TestDefaultsOfALearntLabel(t *testing.T) {
	const learnt = "\nmodels: {m: {learn: x}}\ndecide: {pay: {}}"
	for source, want := range map[string]string{
		withLabels("x: {of: pay}"):                                                      "false ",
		withLabels("x: {of: pay, after: 3d}, failed: {of: pay}"):                        "true ",
		withLabels("x: {of: pay}") + learnt:                                             "true ",
		withLabels("x: {of: pay}, failed: {of: pay}") + learnt:                          "true failed",
		withLabels("x: {of: pay}, failed: {of: login}") + learnt:                        "true ",
		withLabels("x: {of: pay, unless: z}, z: {of: pay}, failed: {of: pay}") + learnt: "true z",
		withLabels("x: {of: pay}, z: {of: pay, unless: x}, failed: {of: pay}") + learnt: "true ",
		withLabels("x: {of: pay, otherwise: unknown}, failed: {of: pay}") + learnt:      "false ",
	} {
		s, err := spec.Parse(source)
		if err != nil {
			t.Fatal(err)
		}
		l := spec.Find(s.Labels, "x")
		if got := fmt.Sprintf("%t %s", l.OtherwiseFalse, l.Unless); got != want {
			t.Errorf("%s\ngot %q, want %q", source, got, want)
		}
	}
}

func TestRunningTotalNeedsATime(t *testing.T) {
	_, _, err := parse(strings.Replace(lifeSource, ", time: at}", "}", 1))
	if !strings.Contains(fmt.Sprint(err), "update has no time") {
		t.Errorf("got %v", err)
	}
}
