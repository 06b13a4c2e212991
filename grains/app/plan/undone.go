package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Undone names the changes from before to after that the newest spec still has, and that a file would lose.
func Undone(before, after, newest, file *appv1.Spec) (names []string) {
	all := []*appv1.Spec{before, after, newest, file}
	was, became, is, next := definitions(before, all), definitions(after, all), definitions(newest, all),
		definitions(file, all)
	either := maps.Clone(was)
	maps.Copy(either, became)
	for _, name := range slices.Sorted(maps.Keys(either)) {
		inEffect := was[name] != became[name] && became[name] == is[name]
		if inEffect && next[name] != is[name] {
			names = append(names, name)
		}
	}
	return names
}

// definitions maps each item to a text that is not empty. The order of rules is an item too. It covers only the rules
// of all compared specs, so adding a rule does not change it.
func definitions(s *appv1.Spec, compared []*appv1.Spec) map[string]string {
	texts := map[string]string{}
	for _, c := range items(s) {
		if c.Item == "decide" {
			_, c.Detail, _ = strings.Cut(c.Detail, "otherwise: ")
		}
		texts[c.Item+" "+c.Name] = "=" + c.Detail
	}
	for _, d := range s.GetDecide() {
		order := spec.Names(d.Rules)
		for _, other := range compared {
			rules := spec.Find(other.GetDecide(), d.Name).GetRules()
			order = slices.DeleteFunc(order, func(name string) bool { return spec.Index(rules, name) < 0 })
		}
		texts["rule order of "+d.Name] = strings.Join(order, " ")
	}
	return texts
}
