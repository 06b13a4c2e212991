package actors

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
)

// running returns the version of a kind that handles new turns. Activations always hold the newest definition, which
// replays every version.
func (s *Shard) running(kind *grains.Definition) *grains.Definition {
	if earlier := s.pinned[kind.Name]; earlier != nil {
		return earlier
	}
	return kind
}

// pinVersions chooses the versions that a new leader runs. The journal overrides the catalog, because the previous
// leader may have learned of an activation before this node. A binary that has only a later version than the active
// one is unfit: after its first turn, the other nodes could not lead.
func (s *Shard) pinVersions() (unfit *Unfit) {
	s.pinned = map[string]*grains.Definition{}
	for _, kind := range s.cfg.Catalog.Kinds() {
		version := s.cfg.Catalog.ActiveVersion(kind)
		if eras := s.index.Eras(kind.Name); len(eras) > 0 {
			version = max(version, eras[len(eras)-1].Version)
		}
		s.pin(kind, kind.AtLeast(max(version, s.oldestRunnable(kind.Name))))
		if version != 0 && s.running(kind).Version > version {
			unfit = &Unfit{Shard: s.cfg.Shard, Lacks: []Lack{{Kind: kind.Name, Version: version, Have: kind.Version}}}
		}
	}
	if missing := s.missingKinds(); len(missing) > 0 {
		return &Unfit{Shard: s.cfg.Shard, Lacks: missing}
	}
	return unfit
}

func (s *Shard) pin(kind, version *grains.Definition) {
	if version == kind {
		delete(s.pinned, kind.Name)
	} else {
		s.pinned[kind.Name] = version
	}
}

// adoptVersions starts a version migration for each kind whose newer version the cluster has activated.
func (s *Shard) adoptVersions(fx *Effects) {
	nowFit := s.premature && s.pinVersions() == nil
	nowUnfit := s.leading && len(s.missingKinds()) > 0 // another shard has found such a grain
	if nowFit || nowUnfit {
		s.startOver(fx)
	}
	if len(s.pinned) == 0 || !s.leading || s.gives != nil {
		return
	}
	for _, kind := range s.cfg.Catalog.Kinds() {
		active, _ := s.cfg.Catalog.Active(kind)
		if active.Version <= s.running(kind).Version {
			continue
		}
		s.flush(fx) // an entry never mixes two versions of a kind
		s.pin(kind, active)
		s.cuts = slices.DeleteFunc(s.cuts, func(c *cut) bool { return c.name == kind.Name })
		s.cuts = append(s.cuts, &cut{name: kind.Name, kind: kind, from: s.next})
	}
}

// handler returns the running version's handler for a client's event. The gateway may have chosen another version,
// because nodes learn of an activation at different moments.
func (s *Shard) handler(e *Event) (_ *grains.EventType, err error) {
	if _, err := s.cfg.Catalog.CheckEvent(e.Kind.Name, e.Type.Name, e.Payload); err != nil {
		return nil, failf(Unavailable, "%w", err)
	}
	if len(e.Kind.Earlier()) == 0 {
		return e.Type, nil
	}
	kind := s.running(e.Kind)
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

// awaitsVersion reports whether a send after the watermark needs a version, kind or field that is not active here.
// Its source retries, which keeps the send from becoming a dead letter or losing the field.
func (s *Shard) awaitsVersion(in *Inbound, watermark persistence.Mark) bool {
	for i := range in.Sends {
		if m := &in.Sends[i]; len(m.Token) == 0 && watermark.Less(m.Mark) && s.tooEarly(m) {
			return true
		}
	}
	return false
}

func (s *Shard) tooEarly(m *Sent) bool {
	if _, err := s.cfg.Catalog.CheckEvent(m.Kind, m.Event, m.Payload); err != nil {
		return true
	}
	running := s.pinned[m.Kind]
	if running == nil {
		return false
	}
	newest, _ := s.cfg.Catalog.Kind(m.Kind)
	_, now := running.Event(m.Event)
	_, later := newest.Event(m.Event)
	return later && !now
}
