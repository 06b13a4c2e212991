package persistence

import (
	"fmt"

	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
)

// NextConf returns the configuration of a group behind an entry of the log that changes it, given the one before. typ and
// data are the entry's. It depends on nothing else, so that whoever reads the log finds the same. A change that the
// configuration does not allow is an error; an entry of a type that is not known is [entry.ErrTooNew].
func NextConf(before *raftpb.ConfState, typ raftpb.EntryType, data []byte) (*raftpb.ConfState, error) {
	change, err := DecodeChange(typ, data)
	if err != nil {
		return nil, err
	}
	// what a change costs in memory does not depend on these limits
	c := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0), LastIndex: 1}
	if c.Tracker.Config, c.Tracker.Progress, err = confchange.Restore(c, before); err != nil {
		return nil, fmt.Errorf("previous Raft configuration: %w", err)
	}
	if change.LeaveJoint() {
		c.Tracker.Config, c.Tracker.Progress, err = c.LeaveJoint()
	} else if leave, joint := change.EnterJoint(); joint {
		c.Tracker.Config, c.Tracker.Progress, err = c.EnterJoint(leave, change.Changes...)
	} else {
		c.Tracker.Config, c.Tracker.Progress, err = c.Simple(change.Changes...)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid Raft configuration change: %w", err)
	}
	return c.Tracker.ConfState(), nil
}

// DecodeChange reads the data of an entry that changes a group's configuration.
func DecodeChange(typ raftpb.EntryType, data []byte) (*raftpb.ConfChangeV2, error) {
	var change raftpb.ConfChangeI
	switch typ {
	case raftpb.EntryConfChange:
		v1 := &raftpb.ConfChange{}
		if err := proto.Unmarshal(data, v1); err != nil {
			return nil, fmt.Errorf("%w: Raft configuration change: %w", entry.ErrCorrupt, err)
		}
		change = v1
	case raftpb.EntryConfChangeV2:
		v2 := &raftpb.ConfChangeV2{}
		if err := proto.Unmarshal(data, v2); err != nil {
			return nil, fmt.Errorf("%w: Raft configuration change: %w", entry.ErrCorrupt, err)
		}
		change = v2
	default:
		return nil, fmt.Errorf("unknown Raft entry type %v: %w", typ, entry.ErrTooNew)
	}
	v2 := change.AsV2()
	switch v2.GetTransition() { // Raft would panic
	case raftpb.ConfChangeTransitionAuto, raftpb.ConfChangeTransitionJointImplicit, raftpb.ConfChangeTransitionJointExplicit:
	default:
		return nil, fmt.Errorf("unknown Raft configuration transition %v: %w", v2.GetTransition(), entry.ErrTooNew)
	}
	return v2, nil
}

// firstConf is the configuration of a shard that nothing was applied to: one voter, or, where this replica was only told
// to exist and waits for an image (voter 0), none, which can neither elect nor be elected.
func firstConf(voter uint64) *raftpb.ConfState {
	if voter == 0 {
		return &raftpb.ConfState{}
	}
	return &raftpb.ConfState{Voters: []uint64{voter}}
}
