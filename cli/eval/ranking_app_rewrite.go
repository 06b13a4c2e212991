package eval

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// replayTime is the time field of an event that declares none. The time of arrival would be after all rows.
const replayTime = "replay_time"

// replaySeen is a feature with a user's latest seenItems items.
const replaySeen, seenItems = "replay_seen", 1000

// rewrite returns the app file with only the chosen variant, and with a time in each replayed event.
func (a *appRecommender) rewrite(source string, includeSeen bool) (string, error) {
	var document yaml.Node
	err := yaml.Unmarshal([]byte(source), &document)
	if err != nil {
		return "", err
	}
	root := document.Content[0]
	if a.variant.Name != "" {
		score := member(root, "rank", a.request.Name, "score")
		*score = *member(score, a.variant.Name)
		removeMember(member(root, "rank", a.request.Name), "shares")
	}
	for _, e := range []*plan.Event{a.request, a.catalog} {
		if e != nil && e.EventSpec.Time == "" {
			member(root, "events", e.Name, "fields", replayTime).SetString("time")
			member(root, "events", e.Name, "time").SetString(replayTime)
		}
	}
	if !includeSeen && a.excludedHistory() < seenItems {
		err = a.excludeSeen(root)
		if err != nil {
			return "", err
		}
	}
	data, err := yaml.Marshal(root)
	return string(data), err
}

// excludedHistory returns how many of a user's latest items the ranking excludes.
func (a *appRecommender) excludedHistory() (n uint32) {
	for _, f := range spec.EntityOf(a.file.Spec, a.user.Role).Features {
		isHistory := f.Aggregate == appv1.Aggregate_AGGREGATE_LAST && f.Event == a.event.Name &&
			f.Field.GetName() == a.itemField && f.Where == "" && f.WindowMicros == 0
		if isHistory && slices.Contains(a.request.Ranker.Exclude, a.user.Role+"."+f.Name) {
			n = max(n, f.N)
		}
	}
	return n
}

// excludeSeen treats the app like the baselines, which spend no position on an item that cannot be tested.
func (a *appRecommender) excludeSeen(root *yaml.Node) error {
	feature := map[string]any{"last": a.event.Name + "." + a.itemField, "n": seenItems}
	if a.user.Role != a.user.Name {
		feature["as"] = a.user.Role
	}
	var exclude []any
	for _, e := range spec.Exclusions(a.request.Ranker.RankSpec) {
		if e.Seeds == "" {
			exclude = append(exclude, e.Name)
		} else {
			exclude = append(exclude, map[string]string{e.Name: e.Seeds})
		}
	}
	exclude = append(exclude, a.user.Role+"."+replaySeen)
	return cmp.Or(member(root, "entities", a.user.Name, "features", replaySeen).Encode(feature),
		member(root, "rank", a.request.Name, "exclude").Encode(exclude))
}

func removeMember(n *yaml.Node, name string) {
	for i := 0; i < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			n.Content = slices.Delete(n.Content, i, i+2)
		}
	}
}

// member returns the value at a path of mappings, and adds it if it is missing.
func member(n *yaml.Node, path ...string) *yaml.Node {
	for _, name := range path {
		i := 0
		for i < len(n.Content) && n.Content[i].Value != name {
			i += 2
		}
		if i == len(n.Content) {
			n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, &yaml.Node{Kind: yaml.MappingNode})
		}
		n = cmp.Or(n.Content[i+1].Alias, n.Content[i+1])
	}
	return n
}
