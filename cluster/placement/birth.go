package placement

import (
	"fmt"
	"maps"
	"slices"
)

// BirthConfig is how a node with an empty data folder was started.
type BirthConfig struct {
	// Self is the store id of the folder.
	Self StoreID
	// Cluster is the name of the cluster, from the configuration.
	Cluster string
	// Expect is how many empty folders form a cluster together; 0: this one only joins.
	Expect int
}

// Peer is a node as gossip shows it.
type Peer struct {
	Store StoreID
	// Formed tells that it belongs to a cluster; otherwise its folder is empty. Joins: it is, and was started to join only.
	Formed, Joins bool
}

// Seen are the nodes that gossip shows at the moment, of this cluster's name. It may be wrong in any way.
type Seen []Peer

// VoteRequest asks an empty folder for its one vote.
type VoteRequest struct {
	// From is the store id of who asks, To of who is asked.
	From, To StoreID
	// Cluster and Expect as From was started.
	Cluster string
	Expect  int
	// Withdrawn are folders that do not ask for votes any more, and never will: who voted for one of them may vote again.
	Withdrawn []StoreID
}

// VoteReply answers a VoteRequest.
type VoteReply struct {
	// From is who was asked, To who asked.
	From, To StoreID
	// Granted: the vote is given, and the promise is on disk.
	Granted bool
	// VotedFor is who has the vote, if somebody has.
	VotedFor StoreID
	// Formed tells that the folder belongs to a cluster.
	Formed bool
	// Why it is not granted.
	Why string
}

// BirthEffects are what a step wants done. Vote comes first: it must be on disk before anything else of the step is done.
type BirthEffects struct {
	// Vote to be remembered in the folder; nil: nothing new.
	Vote *StoreID
	// Form asks to form the cluster now: this folder is its first node. It must be on disk that it did before the node tells
	// anybody.
	Form bool
	// Join names a node of a cluster to join; nil: none is known.
	Join *StoreID
	// Requests and Replies to be sent. They may be lost.
	Requests []VoteRequest
	Replies  []VoteReply
}

// Birth decides on an empty data folder whether it forms a cluster or joins one: a pure machine.
//
// An empty folder has one vote, and remembers on disk who has it. The node with the smallest store id of those that it sees
// asks all of them for theirs, and forms the cluster when it has as many as are expected, its own among them. Two clusters
// would need twice as many folders. So that two that asked at the same time do not wait for each other for ever, one that
// has not formed a cluster gives its own vote to a smaller one that asks. It never asks again then, so the votes that it got
// are free.
type Birth struct {
	cfg     BirthConfig
	vote    StoreID // zero: not given
	seen    Seen
	granted map[StoreID]bool
	// elsewhere are the votes that others have given, by folder
	elsewhere map[StoreID]StoreID
	refused   map[StoreID]string // other reasons
	formed    bool
	join      *StoreID
}

// NewBirth returns the machine of an empty folder. vote is who has its vote, as it is remembered in the folder; zero: nobody.
func NewBirth(cfg BirthConfig, vote StoreID) *Birth {
	return &Birth{cfg: cfg, vote: vote, granted: map[StoreID]bool{}, elsewhere: map[StoreID]StoreID{}, refused: map[StoreID]string{}}
}

// BirthTick is given every second or so.
type BirthTick struct{}

// Step takes one input and appends what it wants done to fx. Inputs are Seen, VoteRequest, VoteReply and BirthTick.
func (b *Birth) Step(input any, fx *BirthEffects) error {
	switch in := input.(type) {
	case Seen:
		b.seen = in
		for _, p := range in {
			if p.Formed {
				b.join = &p.Store
			}
		}
	case VoteRequest:
		if in.To == b.cfg.Self {
			fx.Replies = append(fx.Replies, b.answer(in, fx))
		}
	case VoteReply:
		if in.To == b.cfg.Self {
			b.replied(in)
		}
	case BirthTick:
		if b.asks() {
			b.ask(fx)
		}
	default:
		return fmt.Errorf("bootstrap: unknown input %T", input)
	}
	b.decide(fx)
	return nil
}

// asks tells whether this folder is the one to ask the others for their votes.
func (b *Birth) asks() bool {
	if b.formed || b.join != nil || b.cfg.Expect < 1 || b.vote != (StoreID{}) && b.vote != b.cfg.Self {
		return false
	}
	n := 1
	for _, p := range b.seen {
		if p.Store != b.cfg.Self && !p.Joins {
			n++
			if p.Store.Less(b.cfg.Self) {
				return false
			}
		}
	}
	return n >= b.cfg.Expect
}

func (b *Birth) decide(fx *BirthEffects) {
	switch {
	case b.formed:
	case b.join != nil:
		fx.Join = b.join
	case b.asks() && b.vote != b.cfg.Self:
		b.give(b.cfg.Self, fx)
		b.ask(fx)
		b.decide(fx)
	case b.vote == b.cfg.Self && b.cfg.Expect > 0 && len(b.granted)+1 >= b.cfg.Expect:
		b.formed, fx.Form = true, true
	}
}

// give the vote to somebody.
func (b *Birth) give(to StoreID, fx *BirthEffects) {
	b.vote = to
	fx.Vote = &to
	clear(b.granted)
}

func (b *Birth) ask(fx *BirthEffects) {
	withdrawn := map[StoreID]bool{}
	for by, to := range b.elsewhere {
		withdrawn[by] = by != to
	}
	maps.Copy(withdrawn, b.granted)
	maps.DeleteFunc(withdrawn, func(_ StoreID, gone bool) bool { return !gone })
	list := slices.SortedFunc(maps.Keys(withdrawn), func(a, c StoreID) int { return slices.Compare(a[:], c[:]) })
	for _, p := range b.seen {
		if p.Store != b.cfg.Self && !p.Formed && !p.Joins && !b.granted[p.Store] {
			fx.Requests = append(fx.Requests, VoteRequest{From: b.cfg.Self, To: p.Store, Cluster: b.cfg.Cluster, Expect: b.cfg.Expect, Withdrawn: list})
		}
	}
}

func (b *Birth) answer(r VoteRequest, fx *BirthEffects) VoteReply {
	reply := VoteReply{From: b.cfg.Self, To: r.From, VotedFor: b.vote, Formed: b.formed}
	switch {
	case b.formed:
		return reply
	case r.Cluster != b.cfg.Cluster:
		reply.Why = fmt.Sprintf("it is configured for cluster %q, not %q", b.cfg.Cluster, r.Cluster)
		return reply
	case b.cfg.Expect == 0:
		reply.Why = "it is configured to join a cluster, not to bootstrap one"
		return reply
	case r.Expect != b.cfg.Expect:
		reply.Why = fmt.Sprintf("it was started with --bootstrap-expect %d, not %d", b.cfg.Expect, r.Expect)
		return reply
	case b.vote == r.From:
	case b.vote == StoreID{}, b.vote == b.cfg.Self && r.From.Less(b.cfg.Self), b.vote != b.cfg.Self && slices.Contains(r.Withdrawn, b.vote):
		b.give(r.From, fx)
	default:
		return reply
	}
	reply.Granted, reply.VotedFor = true, r.From
	return reply
}

func (b *Birth) replied(r VoteReply) {
	delete(b.refused, r.From)
	switch {
	case r.Formed:
		b.join = &r.From
	case r.Granted && b.vote == b.cfg.Self:
		b.granted[r.From] = true
		delete(b.elsewhere, r.From)
	case !r.Granted && r.Why != "":
		b.refused[r.From] = r.Why
	case !r.Granted && r.VotedFor != StoreID{}:
		b.elsewhere[r.From] = r.VotedFor
	}
}

// Waiting says what is waited for, to an operator.
func (b *Birth) Waiting() string {
	empty := 1
	for _, p := range b.seen {
		if p.Store != b.cfg.Self && !p.Formed && !p.Joins {
			empty++
		}
	}
	switch {
	case b.formed:
		return "the cluster is bootstrapped"
	case b.join != nil:
		return "joining the discovered cluster"
	case b.cfg.Expect == 0:
		return "waiting to join: none of the join addresses responds as a cluster member"
	case empty < b.cfg.Expect:
		return fmt.Sprintf("waiting for %d more of the %d nodes needed to bootstrap the cluster", b.cfg.Expect-empty,
			b.cfg.Expect)
	case b.vote != (StoreID{}) && b.vote != b.cfg.Self && !slices.ContainsFunc(b.seen, func(p Peer) bool { return p.Store == b.vote }):
		return fmt.Sprintf("this node gave its bootstrap vote to store %s, which is unreachable: "+
			"start that node or, if its disk is lost, delete this node's empty data directory too and restart", b.vote)
	}
	for _, p := range b.seen {
		if why := b.refused[p.Store]; why != "" {
			return fmt.Sprintf("the node with store id %s refused its bootstrap vote: %s", p.Store, why)
		}
	}
	if b.vote == b.cfg.Self {
		return fmt.Sprintf("received %d of the %d votes needed to bootstrap the cluster", len(b.granted)+1,
			b.cfg.Expect)
	}
	return "waiting for another node to bootstrap the cluster"
}
