package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ListKey returns the event's key for a role or entity, as clients write it, or else the text of a field, or "".
func (e *Event) ListKey(row Row, name string) string {
	n := listName{field: -1}
	for _, t := range e.Targets {
		if t.Name == name || t.Role == name {
			n.targets = append(n.targets, t)
		}
	}
	if i, ok := e.fields[name]; ok && n.targets == nil {
		n.field = i
	}
	return cmp.Or(n.keys(row)...)
}

// applyLists lets a blocked key win over an allowed one.
func (d *Decider) applyLists(out *appv1.Decision, row Row, lists *Lists) {
	if lists == nil {
		return
	}
	if lists.decided != nil {
		d.repeatLists(out, lists.decided)
		return
	}
	var unreadable bool
	out.Listed, unreadable = lists.firstListed(lists.builtIn.Block, d.event, row, (*listName).keys)
	if out.Listed != "" {
		out.Outcome, out.Rule = d.Blocked, spec.BlockList
		return
	}
	if unreadable {
		out.Failed = append(out.Failed, spec.BlockList)
	}
	out.Listed, unreadable = lists.firstListed(lists.builtIn.Allow, d.event, row, (*listName).decidingKeys)
	if unreadable {
		out.Failed = append(out.Failed, spec.AllowList)
	}
	if out.Listed != "" {
		out.Outcome, out.Rule = d.Allowed, spec.AllowList
	}
}

// repeatLists decides as the lists did in an earlier decision, unless the event has lost the listed entity or field.
func (d *Decider) repeatLists(out, earlier *appv1.Decision) {
	isListed := func(n *listName) bool { return n.name == earlier.Listed || n.scope == earlier.Listed }
	i := slices.IndexFunc(d.event.listNames, isListed)
	if i < 0 {
		return
	}
	out.Listed, out.Rule, out.Outcome = d.event.listNames[i].name, earlier.Rule, d.Allowed
	if earlier.Rule == spec.BlockList {
		out.Outcome = d.Blocked
	}
}

// firstListed returns the first entity or field whose key is on a built-in list. If there is none, it reports
// whether a key should have been an address, and was not.
func (l *Lists) firstListed(list table.Table, e *Event, row Row, keysOf func(*listName, Row) []string,
) (_ string, unreadable bool) {
	for _, scope := range list.List.GetScopes() {
		n := e.listNameOf(scope)
		if n == nil {
			continue
		}
		keys, composite := keysOf(n, row), len(n.format.Key) > 1
		for _, key := range keys {
			match, found := list.FindIn(scope, key, !composite) // an address and a port would look like a range
			if !found {
				unreadable = unreadable || key != "" && !composite && !table.IsAddress(key) && list.HoldsAddresses(scope)
				continue
			}
			_, entry, _ := strings.Cut(table.FormatKey(match.Key), "/")
			if entry != key || len(n.targets) > 1 { // the name does not show which range or role it was
				l.record(&appv1.ListLookup{List: list.List.Spec.Name, Key: key, Entry: entry})
			}
			return n.name, false
		}
	}
	return "", unreadable
}
