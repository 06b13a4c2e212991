package placement

import (
	"maps"
	"math"
	"slices"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Versions are the cluster version and the kind versions that a binary supports, or that a cluster has activated.
// The zero value stands for a node without a report, and for cluster version 1, which recorded none.
type Versions struct {
	Cluster uint32
	Kinds   map[string]uint32
	// Held keeps the active versions from changing by themselves. It has no meaning for supported versions.
	Held bool
}

// heldKind encodes Held.
const heldKind = "(held)"

// VersionsOf decodes a message, which may be nil.
func VersionsOf(m *metav1.Versions) Versions {
	if m.GetCluster() == 0 {
		return Versions{}
	}
	v := Versions{Cluster: m.GetCluster(), Kinds: map[string]uint32{}}
	for _, k := range m.GetKinds() {
		v.Kinds[k.GetKind()] = k.GetVersion()
	}
	v.Held = v.Kinds[heldKind] != 0
	delete(v.Kinds, heldKind)
	return v
}

// Message encodes the versions deterministically. The zero value gives nil.
func (v Versions) Message() *metav1.Versions {
	if v.Cluster == 0 {
		return nil
	}
	m := &metav1.Versions{Cluster: v.Cluster}
	kinds := map[string]uint32{}
	maps.Copy(kinds, v.Kinds)
	if v.Held {
		kinds[heldKind] = 1
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		m.Kinds = append(m.Kinds, &metav1.KindVersion{Kind: kind, Version: kinds[kind]})
	}
	return m
}

// NextVersions returns the command that activates what every member supports, or nil if nothing changes. supported
// returns the zero value for a member without a current report. A kind's version falls only when no member has it.
func NextVersions(t *Table, supported func(*Node) Versions) *metav1.SetVersions {
	next := Versions{Cluster: math.MaxUint32, Kinds: map[string]uint32{}}
	var members []Versions
	highest := map[string]uint32{}
	for n := range t.Members() {
		v := supported(n)
		members = append(members, v)
		next.Cluster = min(next.Cluster, v.Cluster)
		for kind, version := range v.Kinds {
			highest[kind] = max(highest[kind], version)
		}
	}
	if t.Active.Held || len(members) == 0 || next.Cluster == 0 || next.Cluster < t.Active.Cluster {
		return nil
	}
	for kind, high := range highest {
		low := high
		for _, v := range members {
			low = min(low, v.Kinds[kind])
		}
		if version := min(max(t.Active.Kinds[kind], low), high); version != 0 {
			next.Kinds[kind] = version
		}
	}
	if next.Cluster == t.Active.Cluster && maps.Equal(next.Kinds, t.Active.Kinds) {
		return nil
	}
	return &metav1.SetVersions{Versions: next.Message(), ExpectedTable: t.Version}
}

func (s *State) setVersions(m *metav1.SetVersions, r *metav1.Result) {
	t := *s.table
	switch {
	case m.GetExpectedTable() != t.Version: // a node may have joined or restarted with another binary
		r.Outcome, r.Value = metav1.Outcome_OUTCOME_OLD_VERSION, t.Version
	case m.GetVersions().GetCluster() < max(t.Active.Cluster, 1):
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
	default:
		t.Version++
		t.Active = VersionsOf(m.GetVersions())
		s.table, r.Outcome = &t, metav1.Outcome_OUTCOME_DONE
	}
}
