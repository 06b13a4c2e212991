package node

import (
	"context"
	"crypto/sha256"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/internal/clusterversion"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// control answers the calls of other nodes that are not about shards.
type control struct{ *cluster }

// Vote implements [transport.Control]: an empty folder has one vote.
func (c control) Vote(_ context.Context, from transport.Hello, r *peerv1.VoteRequest) (*peerv1.VoteResponse, error) {
	a := &peerv1.VoteResponse{Store: c.store[:]}
	if c.birth != nil {
		reply, err := c.birth.answer(from.ClusterName, r)
		if err != nil {
			return nil, err
		}
		if reply != nil {
			a.Why = reply.Why
			if reply.VotedFor != (placement.StoreID{}) {
				a.VotedFor = reply.VotedFor[:]
			}
		}
	} else {
		a.Why = "it is bootstrapping its own cluster"
	}
	a.Hello = helloMessage(c.hello()) // behind the vote: with a cluster id it has none
	return a, nil
}

// Join implements [transport.Control]: any node of the cluster takes it to the meta group.
func (c control) Join(ctx context.Context, from transport.Hello, r *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	t := c.table.Load()
	if t == nil || c.node.store.Identity().ClusterID == 0 {
		return nil, fmt.Errorf("node %q has not joined a cluster yet", c.name())
	}
	if err := checkClusterVersion(t, max(r.GetClusterVersion(), clusterversion.Initial)); err != nil {
		return nil, err
	}
	p := r.GetPlace()
	info := &metav1.NodeInfo{StoreId: r.GetStore(), Name: p.GetName(), PeerAddress: p.GetPeerAddress(), ClientAddress: p.GetClientAddress(),
		GossipAddress: p.GetGossipAddress(), Zone: p.GetZone(), Version: from.Version, Goarch: from.GOARCH}
	// the same folder asks with the same id, so that it is registered once whoever it asks
	id := sha256.Sum256(append([]byte("register "), r.GetStore()...))
	cmd := &metav1.Command{Id: id[:16], What: &metav1.Command_RegisterNode{RegisterNode: &metav1.RegisterNode{Node: info, Replaces: c.replaces(p.GetName(), r.GetStore())}}}
	if cmd.GetRegisterNode().Replaces != 0 {
		cmd.Id = commandID()
	}
	result, err := c.propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	if err := refusal(cmd, result); err != nil {
		return nil, err
	}
	return &peerv1.JoinResponse{ClusterId: t.Cluster.ID, Node: result.GetNode(), Shards: uint32(t.Beginning())}, nil
}

// reasonRefused is the reason of a refusal by the meta group.
const reasonRefused = "CLUSTER_REFUSES"

// refusal is what the meta group's refusal of a command says to another node.
func refusal(cmd *metav1.Command, r *metav1.Result) error {
	err := placement.Refusal(cmd, r)
	if err == nil {
		return nil
	}
	return &transport.Refusal{Code: codes.FailedPrecondition, Reason: reasonRefused, Message: err.Error(), Metadata: map[string]string{"outcome": r.GetOutcome().String()}}
}

// replaces is the dead member whose place a folder takes that comes under its name.
func (c *cluster) replaces(name string, store []byte) uint64 {
	t := c.table.Load()
	n := t.Named(name)
	if n == nil || string(n.Store[:]) == string(store) {
		return 0
	}
	v := c.view(t)
	return v.Replaces(name)
}

// Boot implements [transport.Control]. Starts are registered by a command like all else.
func (c control) Boot(ctx context.Context, from transport.Hello, r *peerv1.BootRequest) (*peerv1.BootResponse, error) {
	p := r.GetPlace()
	info := &metav1.NodeInfo{StoreId: r.GetStore(), Name: p.GetName(), PeerAddress: p.GetPeerAddress(), ClientAddress: p.GetClientAddress(),
		GossipAddress: p.GetGossipAddress(), Zone: p.GetZone(), Version: from.Version, Goarch: from.GOARCH}
	cmd := &metav1.Command{Id: commandID(), What: &metav1.Command_Boot{Boot: &metav1.Boot{Node: from.Node, Epoch: from.Epoch, Nonce: from.Nonce, Info: info}}}
	result, err := c.propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	if err := refusal(cmd, result); err != nil {
		return nil, err
	}
	return &peerv1.BootResponse{}, nil
}

// Propose implements [transport.Control]: only the node that leads the meta group takes commands of others.
func (c control) Propose(ctx context.Context, _ transport.Hello, r *peerv1.ProposeRequest) (*peerv1.ProposeResponse, error) {
	cmd := &metav1.Command{}
	if err := cmd.UnmarshalVT(r.GetCommand()); err != nil {
		return nil, fmt.Errorf("%w: %w", placement.ErrInvalid, err)
	}
	p := &placement.Command{Request: cmd}
	if err := c.meta.ask(ctx, p); err != nil {
		return nil, err
	}
	result, err := proto.Marshal(p.Result)
	if err != nil {
		return nil, err
	}
	return &peerv1.ProposeResponse{Result: result}, nil
}

// proposeAt hands a command to another node.
func (c *cluster) proposeAt(ctx context.Context, addr string, cmd *metav1.Command) (*metav1.Result, error) {
	data, err := cmd.MarshalVT()
	if err != nil {
		return nil, err
	}
	a, err := c.links.Propose(ctx, addr, &peerv1.ProposeRequest{Command: data})
	if err != nil {
		return nil, err
	}
	r := &metav1.Result{}
	if err := r.UnmarshalVT(a.GetResult()); err != nil {
		return nil, fmt.Errorf("cannot decode the meta group's response: %w", err)
	}
	return r, nil
}

// Report implements [transport.Control].
func (c control) Report(_ context.Context, from transport.Hello, r *peerv1.ReportRequest) (*peerv1.ReportResponse, error) {
	if !c.meta.leading.Load() {
		return nil, placement.ErrNotLeading
	}
	now := c.node.now()
	c.supported.record(from, placement.VersionsOf(r.GetSupported()))
	c.reports.take(now, r.GetShards())
	c.reports.takeQuarantined(now, from.Node, r.GetQuarantined())
	c.reports.takeAilment(now, from.Node, r.GetAils())
	if r.GetLoad() != nil {
		c.reports.takeLoads(now, []*peerv1.NodeReport{{Node: from.Node, Load: r.GetLoad()}})
	}
	return &peerv1.ReportResponse{Shards: c.reports.raw(now), Nodes: c.reports.loads(now, c.reports.ailments(now))}, nil
}
