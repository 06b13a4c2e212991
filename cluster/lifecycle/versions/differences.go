package versions

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/grains/runtime/fields"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// differences are the kinds and fields in which this binary differs from some active versions. It is immutable.
type differences struct {
	gates map[string]*fields.Gate
	// absent kinds are active in the cluster, but not in this binary.
	absent []string
	// table is what a member has compared with, and active its versions, raised to the floor.
	table  *placement.Table
	active placement.Versions
}

func (l *Local) compare(v placement.Versions) *differences {
	d := &differences{gates: map[string]*fields.Gate{}}
	active, pending := fieldsOf(v, fieldActive), fieldsOf(v, fieldPending)
	for _, kind := range l.checked() {
		if gate := l.fields[kind].Gate(active[kind], pending[kind]); gate != nil {
			d.gates[kind] = gate
		}
	}
	return d
}

func (d *differences) checkEvent(kind, event string, payload []byte) ([]byte, error) {
	if gate := d.gates[kind]; gate != nil {
		return gate.Check(event, payload)
	}
	if slices.Contains(d.absent, kind) {
		return payload, errors.New(actors.Lack{Kind: kind}.String())
	}
	return payload, nil
}

// lacking describes an active kind or field that this binary lacks, or returns "".
func (d *differences) lacking() string {
	if len(d.absent) > 0 {
		return actors.Lack{Kind: d.absent[0]}.String()
	}
	for _, kind := range slices.Sorted(maps.Keys(d.gates)) {
		if err := d.gates[kind].Lacks(); err != nil {
			return err.Error()
		}
	}
	return ""
}

// inactive names the kinds whose events have fields that are not active.
func (d *differences) inactive() (names []string) {
	for _, kind := range slices.Sorted(maps.Keys(d.gates)) {
		if d.gates[kind].Adds() {
			names = append(names, fmt.Sprintf("new fields of %s", kind))
		}
	}
	return names
}

// CheckEvent is the [grains.EventCheck] of a standalone node.
func (l *Local) CheckEvent(kind, event string, payload []byte) ([]byte, error) {
	return l.differences.Load().checkEvent(kind, event, payload)
}

// CheckEvent is the [grains.EventCheck] of a member.
func (v *Tracker) CheckEvent(kind, event string, payload []byte) ([]byte, error) {
	return v.compare().checkEvent(kind, event, payload)
}

func (v *Tracker) compare() *differences {
	t := v.dir.Placement()
	if t == nil || v.activatesAtOnce(t) {
		return &noDifferences
	}
	return v.compareWith(t)
}

// compareWith runs for each event, so it keeps its result until the table changes.
func (v *Tracker) compareWith(t *placement.Table) *differences {
	d := v.differences.Load()
	if d == nil || d.table != t {
		d = v.local.compare(t.Active)
		d.table, d.active = t, v.local.floor.raise(t.Active)
		d.absent = slices.DeleteFunc(kindsOf(t.Active), func(kind string) bool { return !v.local.lacks(kind) })
		v.differences.Store(d)
	}
	return d
}

var noDifferences differences

// announcement returns the command that makes the new fields of this binary pending, or nil. Nodes that lack such a
// field then refuse it instead of skipping it. Reports cannot do this: they have no effect while a member is down or
// an upgrade is held.
func (v *Tracker) announcement(t *placement.Table) *metav1.Command {
	next := t.Active
	next.Kinds = maps.Clone(next.Kinds)
	for kind := range v.compare().gates {
		for _, field := range v.local.fields[kind].Encoded() {
			key := fieldKey(kind, field)
			next.Kinds[key] = max(next.Kinds[key], fieldPending)
		}
	}
	if len(next.Kinds) == len(t.Active.Kinds) {
		return nil
	}
	return setVersions(t, next, "announce the new fields of kinds")
}
