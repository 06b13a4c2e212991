package remote

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
)

// MaxRequest is how long a request may be.
const MaxRequest = 8 << 20

// server answers the requests of other nodes for the shards that this one leads. Nothing of it blocks, and no request but
// one for entries has a goroutine.
type server struct {
	opts *Options

	mu    sync.Mutex
	gates map[gate]uint64  // the order under which something was sent back
	open  map[origin]asked // what may be given up
	stats Stats
}

// gate is a lane as its server sees it.
type gate struct{ node, shard uint64 }

// origin is a request of another node.
type origin struct{ node, id uint64 }

// asked is a request that may take long: an ask or a tail.
type asked struct {
	shard uint64
	batch *actors.Batch
	read  *actors.Read
}

func (s *server) serve(from, id uint64, data []byte) {
	s.mu.Lock()
	s.stats.Served++
	s.stats.ServedBytes += uint64(len(data))
	s.mu.Unlock()
	if len(data) > MaxRequest {
		s.skew(from, id,
			&Skew{Why: fmt.Sprintf("the request is %d bytes, over the limit of %d", len(data), MaxRequest)})
		return
	}
	r, err := decodeRequest(s.opts.Catalog, data)
	var skew *Skew
	switch {
	case errors.As(err, &skew):
		s.skew(from, id, skew)
		return
	case err != nil:
		s.skew(from, id, &Skew{Why: err.Error()})
		return
	case r.giveUp != 0:
		s.giveUp(origin{from, r.giveUp})
		return
	case r.shard == 0:
		s.skew(from, id, &Skew{Why: "shard 0 does not exist"})
		return
	}
	if r.order != 0 {
		if order := s.closed(gate{from, r.shard}); r.order <= order {
			s.count(&s.stats.Behind)
			s.answer(from, id, behindAnswer(order))
			return
		}
	}
	known := r.shard <= uint64(s.opts.Local.Table().Len()) // or it was split off, and this node has not heard of it yet
	if leader, _ := s.opts.Leader(r.shard); !known || leader != s.opts.Self {
		s.notLeader(from, id, &r)
		return
	}
	switch {
	case r.batch != nil:
		s.publish(from, id, &r)
	case r.read != nil:
		s.read(from, id, &r)
	case r.settle != nil:
		s.settle(from, id, &r)
	default:
		s.entries(from, id, &r)
	}
}

func (s *server) answer(node, id uint64, data []byte) {
	_ = s.opts.Link.Answer(node, id, data) // who asked hears of the link, or waits no longer than he has patience
}

func (s *server) count(n *uint64) {
	s.mu.Lock()
	*n++
	s.mu.Unlock()
}

func (s *server) skew(from, id uint64, skew *Skew) {
	s.count(&s.stats.Skewed)
	s.answer(from, id, skewAnswer(skew))
}

// closed is the order under which something was sent back in a lane.
func (s *server) closed(g gate) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gates[g]
}

// close lets nothing more in of a lane under an order.
func (s *server) close(from uint64, r *request) {
	if r.order == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g := gate{from, r.shard}
	s.gates[g] = max(s.gates[g], r.order)
}

// notLeader sends a request back with who leads.
func (s *server) notLeader(from, id uint64, r *request) {
	s.close(from, r)
	s.count(&s.stats.NotLeader)
	leader, term := s.opts.Leader(r.shard)
	if leader == s.opts.Self {
		leader = 0 // it says so, and the shard says otherwise
	}
	s.answer(from, id, notLeaderAnswer(leader, term))
}

// refuse sends a request back that the router here did not take.
func (s *server) refuse(from, id uint64, r *request, err error) {
	s.close(from, r)
	s.count(&s.stats.Refused)
	s.answer(from, id, refusedAnswer(err))
}

func (s *server) publish(from, id uint64, req *request) {
	r, b, at := *req, req.batch, origin{from, id}
	if b.Ask {
		s.keep(at, asked{shard: r.shard, batch: b})
	}
	b.Done = func(b *actors.Batch) {
		if b.Ask {
			s.drop(at)
		}
		if b.Refused == actors.Unavailable && b.Untaken {
			s.notLeader(from, id, &r)
			return
		}
		s.answer(from, id, appendPublished(nil, b))
	}
	if err := s.opts.Local.Publish(context.Background(), r.shard, b, false); err != nil {
		s.drop(at)
		s.refuse(from, id, &r, err)
	}
}

func (s *server) read(from, id uint64, req *request) {
	r, in, at := *req, req.read, origin{from, id}
	if in.Tail != nil {
		s.keep(at, asked{shard: r.shard, read: in})
	}
	in.Done = func(in *actors.Read) {
		// one that was given up is answered to nobody who waits; to any other it is the leader that is gone
		if waits := in.Tail == nil || s.drop(at); waits && in.Failed == actors.Unavailable {
			s.notLeader(from, id, &r)
			return
		}
		if err := s.opts.Link.Answer(from, id, appendReadAnswer(nil, in)); err != nil { // a large state may not fit
			why := "the leader cannot forward the response; retry, or ask the leader directly: " + err.Error()
			s.answer(from, id, appendReadAnswer(nil, &actors.Read{Failed: actors.Overloaded, Why: why}))
		}
	}
	if err := s.opts.Local.Read(r.shard, in); err != nil {
		s.drop(at)
		s.refuse(from, id, &r, err)
	}
}

func (s *server) settle(from, id uint64, req *request) {
	r, in := *req, req.settle
	in.Done = func(in *actors.Settle) {
		if in.Failed == actors.Unavailable && in.Untaken {
			s.notLeader(from, id, &r)
			return
		}
		s.answer(from, id, appendSettled(nil, in))
	}
	if err := s.opts.Local.Settle(r.shard, in); err != nil {
		s.refuse(from, id, &r, err)
	}
}

func (s *server) entries(from, id uint64, req *request) {
	r, e := *req, req.entries
	read := func() {
		res := e.run(s.opts.Local, r.shard)
		if res.err != nil && !errors.As(res.err, new(*routing.EntryError)) {
			s.refuse(from, id, &r, res.err)
			return
		}
		if s.opts.Link.Answer(from, id, appendEntries(nil, &res)) != nil { // a large snapshot may not fit
			s.refuse(from, id, &r, routing.ErrOverloaded)
		}
	}
	if !s.opts.Go(read) {
		s.refuse(from, id, &r, routing.ErrOverloaded)
	}
}

func (s *server) keep(at origin, a asked) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[at] = a
}

// drop forgets what may be given up; false if it was forgotten before.
func (s *server) drop(at origin) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.open[at]
	delete(s.open, at)
	return ok
}

// giveUp passes on that a node does not wait for an answer any more.
func (s *server) giveUp(at origin) {
	s.mu.Lock()
	a, ok := s.open[at]
	if a.read != nil {
		delete(s.open, at)
	}
	s.mu.Unlock()
	if ok {
		s.pass(a)
	}
}

func (s *server) pass(a asked) {
	if a.read != nil {
		s.opts.Local.GiveUpRead(a.shard, a.read)
	} else {
		s.opts.Local.GiveUp(a.shard, a.batch)
	}
}

// lost gives up whatever a node asked that nobody waits for any more.
func (s *server) lost(node uint64) {
	s.mu.Lock()
	gone := map[uint64]asked{}
	for at, a := range s.open {
		if at.node == node {
			gone[at.id] = a
			delete(s.open, at)
		}
	}
	s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(gone)) { // in a fixed order, for the simulator
		s.pass(gone[id])
	}
}

func (s *server) addTo(out *Stats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Served, out.ServedBytes, out.NotLeader, out.Refused, out.Behind, out.Skewed = s.stats.Served, s.stats.ServedBytes, s.stats.NotLeader, s.stats.Refused,
		s.stats.Behind, s.stats.Skewed
}
