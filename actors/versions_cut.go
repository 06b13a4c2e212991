package actors

import (
	"fmt"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
)

// cut is the raising of the version of one kind in this shard (docs/adr/0008). A grain with records of an earlier
// version behind its last snapshot is snapshotted by the logic that made them: before its first turn under the present
// version, or when the cut comes to it. Turns run by the present version from the beginning. When the cut is through, a
// logic change is journaled, and the earlier versions are needed for reads of the past only.
type cut struct {
	name string
	kind *grains.Definition // nil: the catalog does not have it
	eras []persistence.Era
	// from is an index: records below it are of earlier versions, those from it on of the present one.
	from uint64
	// after is the key of the last grain that was looked at.
	after string
	// lacks has the versions that this binary does not have, with the grains that need them, once they are counted.
	lacks   map[uint32]int
	counted bool
	// through tells that all grains were looked at. The cut stays until the index knows of it, so that nobody takes a
	// grain's snapshots for as few as its records say.
	through bool
	// failed tells that a grain could not be snapshotted: the cut cannot be done.
	failed bool
}

// Lack is a version of a kind's logic that the journal of a shard needs and this binary does not have.
type Lack struct {
	Kind string
	// Version that is needed, and Have, the present one of this binary; 0 where it does not have the kind at all.
	// Both are 0 if any version would do.
	Version, Have uint32
	// Grains that have records of the version: behind their last snapshot, or anywhere if it is above the present one.
	Grains int
}

// String says it in a line.
func (l Lack) String() string {
	if l.Version == 0 && l.Have == 0 {
		return fmt.Sprintf("this binary lacks the kind %q; start a binary that has it, or retire it with "+
			"--retired-kinds=%s", l.Kind, l.Kind)
	}
	n := fmt.Sprintf("%d grains need", l.Grains)
	if l.Grains == 1 {
		n = "1 grain needs"
	}
	have := fmt.Sprintf("this binary has version %d", l.Have)
	if l.Have == 0 {
		have = "this binary does not have the kind"
	}
	return fmt.Sprintf("kind %q: %s version %d, but %s", l.Kind, n, l.Version, have)
}

// Unfit is why a shard does not lead here although its group elected it.
type Unfit struct {
	Shard uint64
	Lacks []Lack // at least one
}

func (u *Unfit) Error() string {
	var all []string
	for _, l := range u.Lacks {
		all = append(all, l.String())
	}
	return fmt.Sprintf("cannot lead shard %d: %s", u.Shard, strings.Join(all, "; "))
}

// planCuts finds the kinds whose journal has records of other versions than the catalog's. One that the catalog does not
// have is retired: nothing of it runs here. But while it is cut, its grains have to be told apart.
func (v *versions) planCuts() (cuts []*cut) {
	applied, _ := v.index.Applied()
	for _, name := range v.index.Logic.Kinds() {
		eras := v.index.Logic.Eras(name)
		last := eras[len(eras)-1]
		kind, known := v.cfg.Catalog.Kind(name)
		if len(eras) == 1 && (!known || last.Version == v.running(kind).Version) {
			continue
		}
		c := &cut{name: name, kind: kind, eras: eras, from: applied + 1, lacks: map[uint32]int{}}
		if known && last.Version == v.running(kind).Version {
			c.from = last.From
		}
		for _, e := range eras {
			if known {
				if _, ok := kind.At(e.Version); ok {
					continue
				}
			}
			c.lacks[e.Version] = 0
		}
		cuts = append(cuts, c)
	}
	return cuts
}

// count looks at some grains of a kind.
func (v *versions) count(c *cut) error {
	page, err := v.index.Heads.List("", c.name, "", c.after, cutKeys)
	if err != nil {
		return fmt.Errorf("shard %d: %w", v.cfg.Shard, err)
	}
	for _, g := range page {
		c.after = g.Key
		version := c.eraOf(g.Last)
		if _, lacks := c.lacks[version]; !lacks {
			continue
		}
		tail, err := v.hasTail(c.name, g)
		if err != nil {
			return err
		}
		if tail || c.above(version) {
			c.lacks[version]++
		}
	}
	if len(page) < cutKeys {
		c.counted, c.after = true, ""
	}
	return nil
}

// eraOf is the version that ran in an entry; before the first era nobody knows of another.
func (c *cut) eraOf(index uint64) uint32 {
	version := c.eras[0].Version
	for _, e := range c.eras {
		if e.From <= index {
			version = e.Version
		}
	}
	return version
}

// above tells whether a version is one to come: its states mean nothing to this binary.
func (c *cut) above(version uint32) bool { return c.kind != nil && version > c.kind.Version }

// hasTail tells whether a grain has committed records behind its last snapshot.
func (v *versions) hasTail(kind string, g persistence.Listed) (bool, error) {
	if d, ok := v.cfg.Catalog.Kind(kind); ok && d.Stateless() {
		return false, nil
	}
	v.keyBuf = persistence.AppendGrain(v.keyBuf[:0], "", kind, g.Key)
	snapshot, _, err := v.index.Snapshots.BySeq(v.keyBuf, g.Seq)
	if err != nil {
		return false, fmt.Errorf("shard %d: %s/%s: %w", v.cfg.Shard, kind, g.Key, err)
	}
	return g.Seq > snapshot.Seq, nil
}

// lacking sums up what was counted; nil when nothing is needed that is not there.
func (v *versions) lacking() *Unfit {
	u := &Unfit{Shard: v.cfg.Shard}
	for _, c := range v.cuts {
		for _, e := range c.eras {
			n, lacks := c.lacks[e.Version]
			if lacks && (n > 0 || c.above(e.Version)) {
				l := Lack{Kind: c.name, Version: e.Version, Grains: n}
				if c.kind != nil {
					l.Have = c.kind.Version
				}
				u.Lacks = append(u.Lacks, l)
				delete(c.lacks, e.Version)
			}
		}
	}
	if len(u.Lacks) == 0 {
		return nil
	}
	return u
}

// retryCut restarts a version migration that a suspended grain kept from finishing.
func (v *versions) retryCut(kind string) {
	for _, c := range v.cuts {
		if c.name == kind && c.failed {
			c.failed, c.through, c.after = false, false, ""
		}
	}
}

// cutting tells whether grains of a kind may have snapshots that no count of records tells of.
func (v *versions) cutting(kind string) bool {
	for _, c := range v.cuts {
		if c.name == kind {
			return true
		}
	}
	return v.index.Logic.Raised(kind)
}

// absent is what callers are told by a shard that does not lead.
func (v *versions) absent() (Outcome, string, *Lack) {
	if v.unfit != nil {
		return LogicMissing, v.unfit.Error(), &v.unfit.Lacks[0]
	}
	return Unavailable, "this node does not lead the shard", nil
}
