package verify

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// conf is who replicates a shard, as its log says. Before the first change it is the replica that the cluster began with.
type conf struct {
	voters, learners, outgoing, next []uint64
	autoLeave                        bool
	changes                          int
	unknown                          bool // a change could not be followed
}

// change follows an entry that changes the configuration.
func (c *conf) change(kind byte, data []byte) error {
	cc := &raftpb.ConfChangeV2{}
	if kind == byte(raftpb.EntryConfChange) {
		one := &raftpb.ConfChange{}
		if err := proto.Unmarshal(data, one); err != nil {
			return fmt.Errorf("cannot decode the configuration change: %w", err)
		}
		cc.Changes = []*raftpb.ConfChangeSingle{{Type: one.Type, NodeId: one.NodeId}}
	} else if err := proto.Unmarshal(data, cc); err != nil {
		return fmt.Errorf("cannot decode the configuration change: %w", err)
	}
	c.changes++
	joint := len(c.outgoing) > 0
	explicit := cc.GetTransition() == raftpb.ConfChangeTransitionJointExplicit
	switch enters := len(cc.GetChanges()) > 1 || cc.GetTransition() != raftpb.ConfChangeTransitionAuto; {
	case len(cc.GetChanges()) == 0 && !enters:
		if !joint {
			return errors.New("the entry leaves a joint configuration, but the configuration is not joint")
		}
		c.learners = append(c.learners, c.next...)
		c.outgoing, c.next, c.autoLeave = nil, nil, false
		return nil
	case joint:
		return errors.New("configuration change during a joint configuration")
	case enters:
		c.outgoing, c.autoLeave = slices.Clone(c.voters), !explicit
	}
	for _, one := range cc.GetChanges() {
		if err := c.single(one.GetType(), one.GetNodeId()); err != nil {
			return err
		}
	}
	if len(c.voters) == 0 {
		return errors.New("no voters are left")
	}
	return nil
}

func (c *conf) single(typ raftpb.ConfChangeType, id uint64) error {
	drop := func(list *[]uint64) {
		*list = slices.DeleteFunc(*list, func(o uint64) bool { return o == id })
	}
	already := slices.Contains(c.learners, id)
	switch {
	case id == 0 || typ == raftpb.ConfChangeUpdateNode:
		return nil
	case typ == raftpb.ConfChangeAddLearnerNode && already:
		return nil
	}
	drop(&c.voters)
	drop(&c.learners)
	drop(&c.next)
	switch typ {
	case raftpb.ConfChangeAddNode:
		c.voters = append(c.voters, id)
	case raftpb.ConfChangeAddLearnerNode:
		if slices.Contains(c.outgoing, id) {
			c.next = append(c.next, id)
		} else {
			c.learners = append(c.learners, id)
		}
	case raftpb.ConfChangeRemoveNode:
	default:
		return fmt.Errorf("unknown configuration change type %v", typ)
	}
	return nil
}

// is tells whether a stored configuration is this one. As long as nothing changed it may be any one voter.
func (c *conf) is(stored *raftpb.ConfState) bool {
	same := func(a, b []uint64) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	if c.changes == 0 && len(stored.GetVoters()) == 1 {
		return len(stored.GetLearners())+len(stored.GetVotersOutgoing())+len(stored.GetLearnersNext()) == 0
	}
	return same(c.voters, stored.GetVoters()) && same(c.learners, stored.GetLearners()) && same(c.outgoing, stored.GetVotersOutgoing()) &&
		same(c.next, stored.GetLearnersNext()) && c.autoLeave == stored.GetAutoLeave()
}

func (c *conf) String() string {
	return fmt.Sprintf("voters %x, learners %x, outgoing %x, next %x", c.voters, c.learners, c.outgoing, c.next)
}

// changed takes an entry that changes the configuration.
func (s *shard) changed(index uint64, kind byte, data []byte) {
	if cc := (&raftpb.ConfChangeV2{}); proto.Unmarshal(data, cc) == nil && bytes.HasPrefix(cc.Context, []byte("lost")) {
		s.v.sends.partial[s.id] = true // a recovery from quorum loss replaced lost entries with empty ones
	}
	if s.cut || s.conf.unknown {
		s.conf.changes++
		return
	}
	if err := s.conf.change(kind, data); err != nil {
		s.conf.unknown = true
		s.find(index, None, "", "%v", err)
	}
}
