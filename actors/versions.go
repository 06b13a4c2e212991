package actors

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
)

// versions decides which version of each kind runs new turns, and whether this binary can lead the journal at all.
//
// After an election, the shard calls choose and planCuts. While examining is set, it calls count at each Idle and
// finally lacking. The version that running returns never falls while the shard leads.
type versions struct {
	*core

	pinned    map[string]*grains.Definition // kinds that run an earlier version, by name
	cuts      []*cut                        // versions that are being raised; see cut
	examining bool                          // elected, but what the journal needs is still looked for
	unfit     *Unfit                        // elected, but not able to lead
	premature bool                          // unfit until the cluster activates a version that this binary has
}

// running returns the version of a kind that handles new turns. Activations always hold the newest definition, which
// replays every version.
func (v *versions) running(kind *grains.Definition) *grains.Definition {
	if earlier := v.pinned[kind.Name]; earlier != nil {
		return earlier
	}
	return kind
}

// choose chooses the versions that a new leader runs. The journal overrides the catalog, because the previous
// leader may have learned of an activation before this node. A binary that has only a later version than the active
// one is unfit: after its first turn, the other nodes could not lead.
func (v *versions) choose() (unfit *Unfit) {
	v.pinned = map[string]*grains.Definition{}
	for _, kind := range v.cfg.Catalog.Kinds() {
		version := v.cfg.Catalog.ActiveVersion(kind)
		if eras := v.index.Logic.Eras(kind.Name); len(eras) > 0 {
			version = max(version, eras[len(eras)-1].Version)
		}
		v.pin(kind, kind.AtLeast(max(version, v.oldestRunnable(kind.Name))))
		if version != 0 && v.running(kind).Version > version {
			unfit = &Unfit{Shard: v.cfg.Shard, Lacks: []Lack{{Kind: kind.Name, Version: version, Have: kind.Version}}}
		}
	}
	if missing := v.missingKinds(); len(missing) > 0 {
		return &Unfit{Shard: v.cfg.Shard, Lacks: missing}
	}
	return unfit
}

func (v *versions) pin(kind, version *grains.Definition) {
	if version == kind {
		delete(v.pinned, kind.Name)
	} else {
		v.pinned[kind.Name] = version
	}
}

// handler returns the running version's handler for a client's event. The gateway may have chosen another version,
// because nodes learn of an activation at different moments.
func (v *versions) handler(e *Event) (_ *grains.EventType, err error) {
	if _, err := v.cfg.Catalog.CheckEvent(e.Kind.Name, e.Type.Name, e.Payload); err != nil {
		return nil, failf(Unavailable, "%w", err)
	}
	if len(e.Kind.Earlier()) == 0 {
		return e.Type, nil
	}
	kind := v.running(e.Kind)
	if typ, ok := kind.Event(e.Type.Name); ok {
		if typ.Name != e.Type.Name { // renamed between the two versions
			e.Message, err = typ.Decode(e.WireMessage())
			if err != nil {
				return nil, failf(LogicMissing, "%w", err)
			}
			e.Type = typ
		}
		return typ, nil
	}
	outcome := LogicMissing
	if kind != e.Kind {
		outcome = Unavailable
	}
	return nil, failf(outcome, "version %d of kind %q has no handler for %s", kind.Version, kind.Name, e.Type.Name)
}

// holdsBack reports whether a send after the watermark needs a version, kind or field that is not active here.
// Its source retries, which keeps the send from becoming a dead letter or losing the field.
func (v *versions) holdsBack(in *Inbound, watermark persistence.Mark) bool {
	for i := range in.Sends {
		if m := &in.Sends[i]; len(m.Token) == 0 && watermark.Less(m.Mark) && v.tooEarly(m) {
			return true
		}
	}
	return false
}

func (v *versions) tooEarly(m *Sent) bool {
	if _, err := v.cfg.Catalog.CheckEvent(m.Kind, m.Event, m.Payload); err != nil {
		return true
	}
	running := v.pinned[m.Kind]
	if running == nil {
		return false
	}
	newest, _ := v.cfg.Catalog.Kind(m.Kind)
	_, now := running.Event(m.Event)
	_, later := newest.Event(m.Event)
	return later && !now
}

// reset drops the plans of a leadership.
func (v *versions) reset() { v.cuts, v.examining, v.unfit, v.premature = nil, false, nil, false }
