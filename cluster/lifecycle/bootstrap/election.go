package bootstrap

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	voteInterval = time.Second
	voteTimeout  = 2 * time.Second
)

// elect runs one round of the election of the bootstrap node, and reports whether there is a cluster to join instead.
func (b *Bootstrapper) elect(ctx context.Context, members []membership.Member, retry bool) (join bool, err error) {
	addresses := map[placement.StoreID]string{}
	var seen placement.Seen
	for _, m := range members {
		store, ok := peer.ParseStoreID(m.Store)
		if ok && !m.Self && m.Status.Up() && (m.Cluster != 0 || m.Status == membership.Alive) {
			seen = append(seen, placement.Peer{Store: store, Formed: hasData(m), Joins: m.Cluster == 0 && m.Joins})
			addresses[store] = m.PeerAddress
		}
	}
	var fx placement.BirthEffects
	if err = b.step(seen, &fx); err == nil && retry {
		err = b.step(placement.BirthTick{}, &fx)
	}
	if err != nil {
		return false, err
	}
	var wg sync.WaitGroup
	replies := make([]*placement.VoteReply, len(fx.Requests))
	for i, r := range fx.Requests {
		wg.Go(func() { replies[i] = b.requestVote(ctx, addresses[r.To], r) })
	}
	wg.Wait()
	for _, r := range replies {
		if r != nil && err == nil {
			err = b.step(*r, &fx)
		}
	}
	return fx.Join != nil, err
}

// step makes a vote or a new cluster durable before the caller sends any message about it.
func (b *Bootstrapper) step(in any, fx *placement.BirthEffects) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.member() {
		return nil
	}
	fx.Vote, fx.Form = nil, false
	if err := b.election.Step(in, fx); err != nil {
		return err
	}
	if fx.Vote != nil {
		var withdrawn []string
		request, _ := in.(placement.VoteRequest)
		for _, w := range request.Withdrawn {
			withdrawn = append(withdrawn, w.String())
		}
		if err := b.store.Vote(fx.Vote.String(), withdrawn...); err != nil {
			return err
		}
	}
	if fx.Form {
		return b.form()
	}
	return nil
}

func (b *Bootstrapper) form() error {
	shards := b.store.Identity().Shards
	if err := b.net.BecomeMember(newClusterID(b.store.Identity().Replaces), 1, shards); err != nil {
		return err
	}
	b.cfg.Logger.Info("bootstrapped a cluster", "cluster", b.net.Gossip.Cluster, "node", 1, "shards", shards)
	return nil
}

// requestVote returns nil if the addressed store did not answer.
func (b *Bootstrapper) requestVote(ctx context.Context, addr string, r placement.VoteRequest) *placement.VoteReply {
	ctx, cancel := context.WithTimeout(ctx, voteTimeout)
	defer cancel()
	request := &peerv1.VoteRequest{Store: r.From[:], Expect: uint32(r.Expect)}
	for _, w := range r.Withdrawn {
		request.Withdrawn = append(request.Withdrawn, w[:])
	}
	reply := &placement.VoteReply{From: r.To, To: r.From}
	response, err := b.net.Links.Vote(ctx, addr, request)
	if refusal := refusalOf(err); finalReasons[refusal.Reason] {
		reply.Why = refusal.Message
		return reply
	}
	if err != nil || !bytes.Equal(response.GetStore(), r.To[:]) {
		return nil
	}
	reply.Why, reply.Formed = response.GetWhy(), response.GetHello().GetClusterId() != 0
	if v := response.GetVotedFor(); len(v) == len(reply.VotedFor) {
		reply.VotedFor = placement.StoreID(v)
	}
	reply.Granted = !reply.Formed && reply.Why == "" && reply.VotedFor == r.From
	return reply
}

// Vote implements [transport.Control].
func (b *Bootstrapper) Vote(_ context.Context, from transport.Hello, r *peerv1.VoteRequest,
) (*peerv1.VoteResponse, error) {
	own := b.net.StoreID
	if len(r.GetStore()) != len(own) {
		return nil, errors.New("the candidate's store id is not 16 bytes")
	}
	request := placement.VoteRequest{From: placement.StoreID(r.GetStore()), To: own, Cluster: from.ClusterName,
		Expect: int(r.GetExpect())}
	for _, w := range r.GetWithdrawn() {
		if len(w) == len(own) {
			request.Withdrawn = append(request.Withdrawn, placement.StoreID(w))
		}
	}
	response := &peerv1.VoteResponse{Store: own[:]}
	var fx placement.BirthEffects
	if b.election == nil {
		response.Why = "it is bootstrapping its own cluster"
	} else if err := b.step(request, &fx); err != nil {
		return nil, err
	}
	if len(fx.Replies) > 0 {
		reply := fx.Replies[0]
		if response.Why = reply.Why; reply.VotedFor != (placement.StoreID{}) {
			response.VotedFor = reply.VotedFor[:]
		}
	}
	h := b.net.Self() // read after the step, so that a missing vote comes with a cluster id
	response.Hello = &peerv1.Hello{ClusterId: h.ClusterID, ClusterName: h.ClusterName, Node: h.Node, Epoch: h.Epoch,
		Nonce: h.Nonce, Goarch: h.GOARCH, Version: h.Version}
	return response, nil
}
