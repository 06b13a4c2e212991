package node

import (
	"context"
	"encoding/hex"
	"errors"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/membership"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/transport"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// birthEvery is the beat in which an empty folder asks again for votes.
	birthEvery = time.Second
	// votePatience is how long a node may take to answer a request for its vote.
	votePatience = 2 * time.Second
)

// birth drives [placement.Birth] on an empty data folder: what it sees comes from gossip, its messages go by calls, and its
// vote is on disk before anybody hears of it.
type birth struct {
	cluster *cluster
	asked   time.Time // of the goroutine that enters

	mu      sync.Mutex // held while a step is carried out
	machine *placement.Birth
}

// newBirth returns nil where there is nothing to decide: the folder belongs to a cluster, or the node is to be alone.
func newBirth(c *cluster) *birth {
	id := c.node.store.Identity()
	if id.ClusterID != 0 || !c.o.Several() {
		return nil
	}
	vote, _ := storeID(id.BirthVote) // none, if it has voted for nobody
	return &birth{cluster: c, machine: placement.NewBirth(placement.BirthConfig{Self: c.store, Cluster: c.o.Name, Expect: c.o.founders()}, vote)}
}

// look lets the machine see who is there, and asks for votes if it wants some. join tells that there is a cluster to join.
func (b *birth) look(ctx context.Context, members []membership.Member) (join bool, err error) {
	address := map[placement.StoreID]string{}
	var seen placement.Seen
	for _, m := range members {
		store, err := storeID(m.Store)
		if err != nil || m.Self || !m.Status.Up() || m.Cluster == 0 && m.Status != membership.Alive {
			continue
		}
		seen = append(seen, placement.Peer{Store: store, Formed: m.Cluster != 0, Joins: m.Cluster == 0 && m.Joins})
		address[store] = m.PeerAddress
	}
	inputs := []any{seen}
	if time.Since(b.asked) >= birthEvery {
		b.asked = time.Now()
		inputs = append(inputs, placement.BirthTick{})
	}
	var fx placement.BirthEffects
	for _, in := range inputs {
		if err := b.step(in, &fx); err != nil {
			return false, err
		}
	}
	var wg sync.WaitGroup
	replies := make([]*placement.VoteReply, len(fx.Requests))
	for i, r := range fx.Requests {
		wg.Go(func() { replies[i] = b.cluster.askForVote(ctx, address[r.To], r) })
	}
	wg.Wait()
	for _, r := range replies {
		if r == nil {
			continue // it will be asked again
		}
		if err := b.step(*r, &fx); err != nil {
			return false, err
		}
	}
	return fx.Join != nil, nil
}

// step gives the machine an input and does what must be on disk: the vote, and that the cluster is formed. Requests and
// replies are left to the caller.
func (b *birth) step(in any, fx *placement.BirthEffects) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster.node.store.Identity().ClusterID != 0 {
		return nil // it is over
	}
	fx.Vote, fx.Form = nil, false
	if err := b.machine.Step(in, fx); err != nil {
		return err
	}
	if fx.Vote != nil {
		var withdrawn []string
		if r, ok := in.(placement.VoteRequest); ok {
			for _, w := range r.Withdrawn {
				withdrawn = append(withdrawn, w.String())
			}
		}
		if err := b.cluster.node.store.Vote(fx.Vote.String(), withdrawn...); err != nil {
			return err
		}
	}
	if fx.Form {
		return b.cluster.form()
	}
	return nil
}

// enter makes the folder one of a cluster while nobody asks for its vote.
func (b *birth) enter(join func() error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return join()
}

// waiting says what is waited for.
func (b *birth) waiting() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.machine.Waiting()
}

// answer a request for the vote of this folder.
func (b *birth) answer(name string, r *peerv1.VoteRequest) (*placement.VoteReply, error) {
	if len(r.GetStore()) != len(placement.StoreID{}) {
		return nil, errors.New("the candidate's store id is not 16 bytes")
	}
	q := placement.VoteRequest{From: placement.StoreID(r.GetStore()), To: b.cluster.store, Cluster: name, Expect: int(r.GetExpect())}
	for _, w := range r.GetWithdrawn() {
		if len(w) == len(placement.StoreID{}) {
			q.Withdrawn = append(q.Withdrawn, placement.StoreID(w))
		}
	}
	var fx placement.BirthEffects
	if err := b.step(q, &fx); err != nil || len(fx.Replies) == 0 {
		return nil, err // without a reply: it is in a cluster meanwhile
	}
	return &fx.Replies[0], nil
}

// askForVote returns nil where no answer came.
func (c *cluster) askForVote(ctx context.Context, addr string, r placement.VoteRequest) *placement.VoteReply {
	ctx, cancel := context.WithTimeout(ctx, votePatience)
	defer cancel()
	q := &peerv1.VoteRequest{Store: r.From[:], Expect: uint32(r.Expect)}
	for _, w := range r.Withdrawn {
		q.Withdrawn = append(q.Withdrawn, w[:])
	}
	reply := &placement.VoteReply{From: r.To, To: r.From}
	a, err := c.links.Vote(ctx, addr, q)
	var refused *transport.Refusal
	switch {
	case errors.As(err, &refused) && final[refused.Reason]:
		reply.Why = refused.Message
		return reply
	case err != nil || string(a.GetStore()) != string(r.To[:]):
		return nil // another folder may be there now
	}
	reply.Why, reply.Formed = a.GetWhy(), a.GetHello().GetClusterId() != 0
	if v := a.GetVotedFor(); len(v) == len(reply.VotedFor) {
		reply.VotedFor = placement.StoreID(v)
	}
	reply.Granted = !reply.Formed && reply.Why == "" && reply.VotedFor == r.From
	return reply
}

// storeID reads 32 hexadecimal digits.
func storeID(text string) (id placement.StoreID, err error) {
	b, err := hex.DecodeString(text)
	if err == nil && len(b) != len(id) {
		err = errors.New("not 16 bytes")
	}
	if err != nil {
		return id, err
	}
	return placement.StoreID(b), nil
}
