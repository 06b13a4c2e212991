package versions

import (
	"context"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Held reports whether an upgrade waits to be finalized. With hold_upgrade, that precedes the meta group's record.
func (v *Tracker) Held() bool {
	t := v.dir.Placement()
	return t != nil && (t.Active.Held || v.local.settings.Hold && len(v.local.newerThan(v.compareWith(t).active)) > 0)
}

// Report returns the versions for the meta leader. A node reports none while it knows of a hold, because the leader
// may not know of it yet.
func (v *Tracker) Report() *metav1.Versions {
	if v.Held() {
		return nil
	}
	return v.local.Supported().Message()
}

// activatesAtOnce reports whether the node runs its newest versions without waiting for the meta group. It also
// consults the data directory, because the table of a starting node may be from before the hold.
func (v *Tracker) activatesAtOnce(t *placement.Table) bool {
	return v.net.SoleMember() && !t.Active.Held && !v.local.settings.Hold && !v.local.Active().Held
}

func (v *Tracker) inForce(t *placement.Table) placement.Versions {
	if v.activatesAtOnce(t) {
		return v.local.Supported()
	}
	return v.compareWith(t).active
}

// HoldCommand holds the versions of a table.
func (v *Tracker) HoldCommand(t *placement.Table) *metav1.Command {
	held := v.inForce(t)
	held.Held = true
	return setVersions(t, held, "hold the upgrade")
}

// FinalizeCommand ends a hold and activates the versions of this binary, which every member of the table must have.
func (v *Tracker) FinalizeCommand(t *placement.Table) *metav1.Command {
	return setVersions(t, v.local.Supported(), "finalize the upgrade")
}

func setVersions(t *placement.Table, v placement.Versions, why string) *metav1.Command {
	set := &metav1.SetVersions{Versions: v.Message(), ExpectedTable: t.Version}
	return &metav1.Command{What: &metav1.Command_SetVersions{SetVersions: set}, Why: why}
}

// current returns the table if it has versions and this start of the node, and otherwise nil.
func (v *Tracker) current() *placement.Table {
	t, self := v.dir.Placement(), v.net.Self()
	if t == nil || t.Active.Cluster == 0 || t.Node(self.Node) == nil || t.Node(self.Node).Epoch != self.Epoch {
		return nil
	}
	return t
}

// Current reports whether the table has versions and this start of the node.
func (v *Tracker) Current() bool { return v.current() != nil }

// Conflict returns an error if this binary would misread the fields that the cluster has activated.
func (v *Tracker) Conflict() error {
	t := v.current()
	if t == nil {
		return nil
	}
	return v.local.conflict(fieldsOf(v.inForce(t), fieldActive))
}

// MaySync reports whether [Tracker.Sync] and [Tracker.Conflict] have a table to work with, or no fields to work on.
func (v *Tracker) MaySync() bool { return len(v.local.fields) == 0 || v.Current() }

// Sync proposes the hold that hold_upgrade asks for. Otherwise it copies the active versions to the data directory,
// and announces new fields. It runs every second, and waits for a table that has this start of the node.
func (v *Tracker) Sync(ctx context.Context) error {
	t := v.current()
	switch {
	case t == nil:
		return nil
	case v.Held() && !t.Active.Held:
		return v.net.Try(ctx, v.HoldCommand(t))
	}
	err := v.Persist()
	if cmd := v.announcement(t); cmd != nil && err == nil {
		return v.net.Try(ctx, cmd)
	}
	return err
}

// Persist copies the active versions to the data directory, so that a hold outlasts granary recover.
func (v *Tracker) Persist() error {
	v.local.mu.Lock()
	defer v.local.mu.Unlock()
	return v.local.record(v.inForce(v.dir.Placement()))
}
