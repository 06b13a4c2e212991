package bootstrap

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/retry"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// joinWarnAfter is how long one obstacle must last before it is logged.
const joinWarnAfter = 2 * time.Second

// Enter returns when the node has an id. If it has none, it forms or joins a cluster.
func (b *Bootstrapper) Enter(ctx context.Context) error {
	b.entered = time.Now()
	if b.member() {
		return nil
	}
	if b.net.BringsData && b.net.ExpectsPeers && !b.store.Identity().Restored {
		if err := b.checkOnlyData(ctx); err != nil {
			return err
		}
	}
	if b.election == nil {
		return b.form()
	}
	var warning debounce
	for start, asked := time.Now(), (time.Time{}); ; {
		revote := time.Since(asked) >= voteInterval
		if revote {
			asked = time.Now()
		}
		err := b.tryEnter(ctx, revote)
		if b.member() {
			return nil
		}
		if permanent(err, time.Since(start) > b.cfg.NameTimeout) {
			return rejected(err)
		}
		b.mu.Lock()
		reason := b.election.Waiting()
		b.mu.Unlock()
		if b.cfg.Waiting("not in a cluster yet: " + reason); warning.due(reason + refusalOf(err).Reason) {
			attrs := []any{"cluster", b.net.Gossip.Cluster, "seeds", b.seeds()}
			if err != nil {
				attrs = append(attrs, "error", err)
			}
			b.cfg.Logger.Warn("not in a cluster yet: "+reason, attrs...)
		}
		if !retry.Sleep(ctx, peer.RetryInterval) {
			return fmt.Errorf("cannot join or bootstrap a cluster: %w (%s)", ctx.Err(), reason)
		}
	}
}

// debounce fires once for each state that lasts for joinWarnAfter.
type debounce struct {
	state string
	since time.Time
	fired bool
}

func (d *debounce) due(state string) bool {
	if state != d.state {
		*d = debounce{state: state, since: time.Now()}
	}
	due := !d.fired && time.Since(d.since) >= joinWarnAfter
	d.fired = d.fired || due
	return due
}

func (b *Bootstrapper) tryEnter(ctx context.Context, retryVotes bool) error {
	members := b.net.Members.Members()
	join, err := b.elect(ctx, members, retryVotes)
	if err != nil || !join || b.member() {
		return err
	}
	for _, m := range members {
		if m.Self || m.Cluster == 0 || !m.Status.Up() {
			continue
		}
		if err = ignoreReusedAddress(b.join(ctx, m.PeerAddress)); err == nil || permanent(err, false) {
			break
		}
	}
	return err
}

func (b *Bootstrapper) join(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	_, err := b.net.Links.Hello(ctx, addr) // releases up to 0.5.0 would admit a node that then refuses them
	if err != nil {
		return err
	}
	r, err := b.net.Links.Join(ctx, addr,
		&peerv1.JoinRequest{Store: b.net.StoreID[:], Place: b.net.Place(), ClusterVersion: clusterversion.Latest})
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.net.BecomeMember(r.GetClusterId(), r.GetNode(), int(r.GetShards())); err != nil {
		return err
	}
	b.cfg.Logger.Info("joined a cluster", "cluster", b.net.Gossip.Cluster, "node", r.GetNode(), "by", addr)
	return nil
}

// Join implements [transport.Control]. Any member relays the request to the meta group.
func (b *Bootstrapper) Join(ctx context.Context, from transport.Hello, r *peerv1.JoinRequest,
) (*peerv1.JoinResponse, error) {
	t := b.dir.Placement()
	if t == nil {
		return nil, fmt.Errorf("node %q has not joined a cluster yet", b.net.NodeName)
	}
	if b.cfg.Alone {
		return nil, &transport.Refusal{Code: codes.FailedPrecondition, Reason: reasonRefused, Message: fmt.Sprintf(
			"node %q has no join setting, so a disk loss would make it start a second cluster: restart it with join "+
				"set to the gossip addresses of all nodes, then start this one again", b.net.NodeName)}
	}
	if err := versions.Check(t, r.GetClusterVersion()); err != nil {
		return nil, err
	}
	register := &metav1.RegisterNode{Node: nodeInfo(from, r.GetStore(), r.GetPlace())}
	var nameHolder uint64
	if old := t.Named(register.Node.Name); old != nil && !bytes.Equal(old.Store[:], r.GetStore()) {
		nameHolder = old.ID
		view := b.net.PlannerInput()
		register.Replaces = view.Replaces(old.Name)
	}
	cmd := &metav1.Command{What: &metav1.Command_RegisterNode{RegisterNode: register}}
	if register.Replaces == 0 { // a fixed id registers the store once, whichever members it asks
		// An id keeps its refusal, so it must change with the name and its holder.
		id := sha256.Sum256(fmt.Appendf(nil, "register %x %q %d", r.GetStore(), register.Node.Name, nameHolder))
		cmd.Id = id[:16]
	}
	result, err := b.relay(ctx, cmd)
	if err != nil {
		return nil, err
	}
	return &peerv1.JoinResponse{ClusterId: t.Cluster.ID, Node: result.GetNode(), Shards: uint32(t.Beginning())}, nil
}

// Leave removes a drained node from the cluster.
func (b *Bootstrapper) Leave(ctx context.Context, stop <-chan struct{}) error {
	b.net.Members.SetLeaving()
	remove := &metav1.RemoveNode{Node: b.net.Self().Node, Drained: true}
	for cmd := (&metav1.Command{What: &metav1.Command_RemoveNode{RemoveNode: remove}}); ; {
		err := b.net.Try(ctx, cmd)
		if err == nil || refusalOf(err).Reason == transport.NotMember { // an earlier attempt succeeded
			b.net.Left.Store(true)
			b.cfg.Logger.Warn("this node is drained and has left the cluster; it holds no replicas and can be stopped",
				"cluster", b.net.Gossip.Cluster, "node", remove.Node)
			return nil
		}
		if errors.As(err, new(*placement.Refused)) {
			return err
		}
		select {
		case <-time.After(peer.RetryInterval):
		case <-stop:
			return err
		case <-ctx.Done():
			return fmt.Errorf("the node is drained but could not leave the cluster: %w (last error: %w)", ctx.Err(), err)
		}
	}
}
