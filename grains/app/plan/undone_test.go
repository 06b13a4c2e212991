package plan

import (
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// specWithRules takes rules as a letter and a threshold, such as "a1 b2", and optionally "/OTHERWISE".
func specWithRules(text string) *appv1.Spec {
	rules, otherwise, _ := strings.Cut(text, "/")
	d := &appv1.DecideSpec{Name: "e", Otherwise: "approve" + otherwise}
	for r := range strings.FieldsSeq(rules) {
		d.Rules = append(d.Rules, &appv1.RuleSpec{Name: r[:1], When: r[1:], Then: "decline"})
	}
	return &appv1.Spec{Decide: []*appv1.DecideSpec{d}}
}

func TestUndoneNamesOnlyLostChanges(t *testing.T) {
	for name, c := range map[string]struct{ before, after, newest, file, want string }{
		"added rule dropped":    {"a1", "a1 b1", "a1 b1", "a2", "rule e.b"},
		"added rule kept":       {"a1", "a1 b1", "a1 b1", "c1 a2 b1", ""},
		"added rule edited":     {"a1", "a1 b1", "a1 b1", "a1 b2", "rule e.b"},
		"already dropped":       {"a1", "a1 b1", "a1", "a2", ""},
		"edit reverted":         {"a1", "a2", "a2 b1", "a1 b1", "rule e.a"},
		"edit overwritten":      {"a1", "a2", "a2", "a3", "rule e.a"},
		"removed rule restored": {"a1 b1", "a1", "a1", "a1 b1", "rule e.b"},
		"order reverted":        {"a1 b1", "b1 a1", "b1 a1", "a1 b1 c1", "rule order of e"},
		"default reverted":      {"a1", "a1/x", "a1/x", "a1 b1", "decide e"},
	} {
		got := Undone(specWithRules(c.before), specWithRules(c.after), specWithRules(c.newest), specWithRules(c.file))
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
