package remote

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// Link carries requests and answers to other nodes. What is handed in for one node arrives there in order or, behind a loss
// that [Router.Lost] tells of, not at all. Both methods return at once, take data over, and may be called from any goroutine.
type Link interface {
	// Request hands a request in. An error tells that nothing of it will leave: [routing.ErrOverloaded] when too much waits
	// for the node, any other when there is no link to it.
	Request(node, id uint64, data []byte) error
	// Answer hands in the answer to request id of a node. It fails when there is no link to the node, or no room
	// for an answer of this size.
	Answer(node, id uint64, data []byte) error
}

// Options of a [Router]. All must be set.
type Options struct {
	// Self is the id of this node, Boot a number from 1 to 2^32-1 that it never had before: its boot epoch.
	Self, Boot uint64
	// Catalog of kinds of this binary.
	Catalog *grains.Catalog
	// Local takes requests for the shards of this process.
	Local routing.Router
	// Link to the other nodes.
	Link Link
	// Leader is who leads a shard, as far as this node knows, and in which term; 0 and 0 for unknown. It must name this node
	// only while the shard takes events here. It is called with a lock held: it must be quick, and call nothing of the Router.
	Leader func(shard uint64) (node, term uint64)
	// Now is the time since any moment, and never runs back.
	Now func() time.Duration
	// Go runs something that may block beside, and returns false if it cannot: too much runs, or the node stops.
	Go func(func()) bool
}

// Router is the [routing.Router] of a node of a cluster. Requests for shards that this node leads go to them as they are;
// the others go to the node that leads. Whoever owns it hands in what comes from other nodes, and the time, by [Router.Serve],
// [Router.Answered], [Router.Lost] and [Router.Tick].
type Router struct {
	opts   Options
	server server

	mu       sync.Mutex
	calls    *Calls
	moves    Moves
	out      []Send // to be made, in order
	draining bool   // somebody makes them
	room     chan struct{}
	waiting  map[any]*Call // asks by batch, and reads, that may be given up
	stopped  bool
	idle     chan struct{} // closed when a call comes; nil: nobody waits for that
}

// New returns the router of a node.
func New(o Options) *Router {
	r := &Router{opts: o, calls: NewCalls(o.Self, o.Boot, o.Leader), waiting: map[any]*Call{}}
	r.server = server{opts: &r.opts, gates: map[gate]uint64{}, open: map[origin]asked{}}
	return r
}

var _ routing.Router = (*Router)(nil)

// Table implements [routing.Router].
func (r *Router) Table() routing.Table { return r.opts.Local.Table() }

// step lets the tracker move, and then makes its moves. f returns false if nothing came of it.
func (r *Router) step(f func(now time.Duration, m *Moves)) {
	r.mu.Lock()
	f(r.opts.Now(), &r.moves)
	done := r.collect(nil)
	r.drain(done)
}

// collect takes over what the tracker wants done. It is called under mu.
func (r *Router) collect(done []*Call) []*Call {
	m := &r.moves
	r.out = append(r.out, m.Sends...)
	done = append(done, m.Done...)
	for _, c := range m.Done {
		if c.request.batch != nil {
			delete(r.waiting, c.request.batch)
		} else if c.request.read != nil {
			delete(r.waiting, c.request.read)
		}
	}
	if m.Room && r.room != nil {
		close(r.room)
		r.room = nil
	}
	m.Reset()
	return done
}

// drain makes what sends there are, in order, unless somebody else does, and tells of the calls that are done. It is called
// under mu and gives it back.
func (r *Router) drain(done []*Call) {
	if !r.draining {
		r.draining = true
		for len(r.out) > 0 {
			s := r.out[0]
			r.out[0] = Send{}
			if r.out = r.out[1:]; len(r.out) == 0 {
				r.out = nil
			}
			var err error
			stale := r.calls.Stale(&s)
			if !stale {
				r.mu.Unlock()
				for _, c := range done {
					tell(c)
				}
				done = done[:0]
				err = r.make(&s)
				r.mu.Lock()
			}
			if (stale || err != nil) && !s.GiveUp {
				r.calls.Unsent(r.opts.Now(), &s, err, &r.moves)
				done = r.collect(done)
			}
		}
		r.draining = false
	}
	r.mu.Unlock()
	for _, c := range done {
		tell(c)
	}
}

// make hands a request to whom it is for.
func (r *Router) make(s *Send) error {
	switch {
	case s.Node == r.opts.Self:
		r.here(s)
		return nil
	case s.GiveUp:
		return r.opts.Link.Request(s.Node, 0, appendRequest(nil, &request{shard: s.Call.shard, giveUp: s.ID}))
	}
	data := s.Call.data
	if s.Call.tries > 1 || s.Call.copied {
		data = bytes.Clone(data) // whoever was given it the last time may still read it
	}
	s.Call.copied = true
	setOrder(data, s.Order)
	return r.opts.Link.Request(s.Node, s.ID, data)
}

// here hands a call to the shard in this process. It is for those that were on their way elsewhere first.
func (r *Router) here(s *Send) {
	c, id, local := s.Call, s.ID, r.opts.Local
	answered := func(rep reply) {
		r.step(func(now time.Duration, m *Moves) {
			c.local = rep.verdict == final
			r.calls.Answered(now, r.opts.Self, id, rep, m)
		})
	}
	verdict := func(untaken bool) {
		if untaken {
			answered(reply{verdict: notLeader})
		} else {
			answered(reply{verdict: final})
		}
	}
	var err error
	switch q := &c.request; {
	case q.batch != nil && s.GiveUp:
		local.GiveUp(c.shard, q.batch)
	case q.read != nil && s.GiveUp:
		local.GiveUpRead(c.shard, q.read)
	case s.GiveUp:
	case q.batch != nil:
		done := q.batch.Done
		c.restore = func() { q.batch.Done = done }
		q.batch.Done = func(b *actors.Batch) { c.restore(); verdict(b.Refused == actors.Unavailable && b.Untaken) }
		if err = local.Publish(context.Background(), c.shard, q.batch, false); err != nil {
			c.restore()
		}
	case q.read != nil:
		done := q.read.Done
		c.restore = func() { q.read.Done = done }
		q.read.Done = func(in *actors.Read) { c.restore(); verdict(in.Failed == actors.Unavailable) }
		if err = local.Read(c.shard, q.read); err != nil {
			c.restore()
		}
	case q.settle != nil:
		done := q.settle.Done
		c.restore = func() { q.settle.Done = done }
		q.settle.Done = func(in *actors.Settle) { c.restore(); verdict(in.Failed == actors.Unavailable && in.Untaken) }
		if err = local.Settle(c.shard, q.settle); err != nil {
			c.restore()
		}
	case q.entries != nil:
		e := q.entries
		if !r.opts.Go(func() {
			c.entries <- e.run(local, c.shard)
			verdict(false)
		}) {
			err = routing.ErrOverloaded
		}
	}
	if err != nil {
		answered(reply{verdict: refused, refusal: err})
	}
}

// submit hands a call to the tracker, when there is room for it.
func (r *Router) submit(c *Call) error {
	c.data = appendRequest(nil, &c.request)
	for {
		r.mu.Lock()
		if r.stopped {
			r.mu.Unlock()
			return routing.ErrStopping
		}
		room := !c.ordered && r.calls.RoomLoose(c.shard, c.size()) || c.ordered && r.calls.Room(c.shard, c.size())
		if room {
			if c.unknownLength {
				if c.request.batch != nil {
					r.waiting[c.request.batch] = c
				} else {
					r.waiting[c.request.read] = c
				}
			}
			r.calls.Submit(r.opts.Now(), c, &r.moves)
			if r.idle != nil {
				close(r.idle)
				r.idle = nil
			}
			r.drain(r.collect(nil))
			return nil
		}
		if !c.wait {
			r.mu.Unlock()
			return routing.ErrOverloaded
		}
		if r.room == nil {
			r.room = make(chan struct{})
		}
		free := r.room
		r.mu.Unlock()
		select {
		case <-free:
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
	}
}

// Publish implements [routing.Router].
func (r *Router) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	b.Bulk = wait && !b.Ask
	if r.direct(shard, !b.Ask) {
		return r.opts.Local.Publish(ctx, shard, b, wait)
	}
	c := &Call{shard: shard, ordered: !b.Ask, wait: b.Bulk, unknownLength: b.Ask, ctx: ctx,
		request: request{shard: shard, batch: b}}
	return r.submit(c)
}

// direct tells whether a request may go to the shard in this process as it is.
func (r *Router) direct(shard uint64, ordered bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ordered {
		return r.calls.Direct(shard)
	}
	return r.calls.target(shard) == r.opts.Self
}

// GiveUp implements [routing.Router].
func (r *Router) GiveUp(shard uint64, b *actors.Batch) {
	if !r.giveUp(b) {
		r.opts.Local.GiveUp(shard, b)
	}
}

// giveUp gives an ask or a read up; false if it is not under way by a call.
func (r *Router) giveUp(key any) bool {
	r.mu.Lock()
	c := r.waiting[key]
	if c == nil {
		r.mu.Unlock()
		return false
	}
	r.calls.GiveUp(c, &r.moves)
	r.drain(r.collect(nil))
	return true
}

// Read implements [routing.Router].
func (r *Router) Read(shard uint64, in *actors.Read) error {
	if r.direct(shard, false) {
		return r.opts.Local.Read(shard, in)
	}
	c := &Call{shard: shard, repeatable: true, unknownLength: in.Tail != nil, request: request{shard: shard, read: in}}
	return r.submit(c)
}

// GiveUpRead implements [routing.Router].
func (r *Router) GiveUpRead(shard uint64, in *actors.Read) {
	if !r.giveUp(in) {
		r.opts.Local.GiveUpRead(shard, in)
	}
}

// Settle implements [routing.Router].
func (r *Router) Settle(shard uint64, in *actors.Settle) error {
	if r.direct(shard, false) {
		return r.opts.Local.Settle(shard, in)
	}
	const envelope = 4 << 10
	if in.Call != nil && len(in.Call.Request) > MaxRequest-envelope {
		return routing.ErrTooLarge
	}
	return r.submit(&Call{shard: shard, request: request{shard: shard, settle: in}})
}

// Entries implements [routing.Router].
func (r *Router) Entries(ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int) ([]*entry.Reader, routing.Place, error) {
	if r.direct(shard, false) {
		return r.opts.Local.Entries(ctx, shard, after, upto, maxBytes)
	}
	c := &Call{shard: shard, repeatable: true, ctx: ctx, entries: make(chan entriesResult, 1),
		request: request{shard: shard, entries: &entriesRequest{after: after, upto: upto, maxBytes: maxBytes,
			filter: routing.FilterOf(ctx)}}}
	if err := r.submit(c); err != nil {
		return nil, after, err
	}
	select {
	case res := <-c.entries:
		if res.err != nil && !errors.As(res.err, new(*routing.EntryError)) {
			return nil, after, res.err
		}
		return res.entries, res.behind, res.err
	case <-ctx.Done():
		return nil, after, ctx.Err()
	}
}

// Answered takes an answer that came from a node. It takes data over.
func (r *Router) Answered(from, id uint64, data []byte) {
	rep, err := decodeReply(data)
	r.step(func(now time.Duration, m *Moves) {
		if err != nil {
			r.calls.Garbled(now, from, id, err, m)
		} else {
			r.calls.Answered(now, from, id, rep, m)
		}
	})
}

// Lost tells that a link to or from a node was lost: what was under way to it is not answered any more, and nobody there
// waits for answers. It is due again when a link from the node comes up, before anything that comes by it: what the node
// answered between the two is lost too.
func (r *Router) Lost(node uint64) {
	r.step(func(now time.Duration, m *Moves) { r.calls.Lost(now, node, m) })
	r.server.lost(node)
}

// Tick sends what may be sent by now. It is due every 10 ms or so, and whenever a shard has another leader or a link comes
// up.
func (r *Router) Tick() {
	r.step(func(now time.Duration, m *Moves) { r.calls.Tick(now, m) })
}

// Idle is nil while there are calls, for which Tick is due. Otherwise it is closed when the next one comes.
func (r *Router) Idle() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls.Any() {
		return nil
	}
	if r.idle == nil {
		r.idle = make(chan struct{})
	}
	return r.idle
}

// Stop answers all who wait for other nodes, and takes nothing more.
func (r *Router) Stop() {
	r.mu.Lock()
	r.stopped = true
	r.calls.Stop(&r.moves)
	r.moves.Room = true
	r.drain(r.collect(nil))
}

// Serve takes a request that came from a node. It takes data over, does not block, and answers by the link.
func (r *Router) Serve(from, id uint64, data []byte) { r.server.serve(from, id, data) }

// Stats are counters since the start.
type Stats struct {
	CallStats
	// Served requests of other nodes and their bytes, and those that were sent back because they came to a node that did not
	// lead the shard, took nothing, had sent one before them back, or did not know what they were about.
	Served, ServedBytes, NotLeader, Refused, Behind, Skewed uint64
}

// Stats are the counters of the router.
func (r *Router) Stats() Stats {
	r.mu.Lock()
	s := Stats{CallStats: r.calls.Stats()}
	r.mu.Unlock()
	r.server.addTo(&s)
	return s
}

// tell hands the outcome of a call to whom it belongs.
func tell(c *Call) {
	switch q := &c.request; {
	case q.batch != nil:
		tellBatch(c, q.batch)
	case q.read != nil:
		in := q.read
		if c.failure != actors.Folded {
			in.Failed, in.Why, in.Lack = c.failure, c.why, c.lack()
		} else if !c.local {
			if err := decodeAs(c, answerRead, func(body []byte) error { return decodeReadAnswer(in, body) }); err != nil {
				in.Failed, in.Why, in.Lack = actors.Unavailable, err.Error(), nil
			}
		}
		in.Done(in)
	case q.settle != nil:
		in := q.settle
		if c.failure != actors.Folded {
			in.Failed, in.Why, in.Lack, in.Letter, in.Result = c.failure, c.why, c.lack(), nil, actors.Result{}
		} else if !c.local {
			if err := decodeAs(c, answerSettled, func(body []byte) error { return decodeSettled(in, body) }); err != nil {
				in.Failed, in.Why, in.Lack, in.Letter, in.Result = actors.Unavailable, err.Error(), nil, nil, actors.Result{}
			}
		}
		in.Done(in)
	case q.entries != nil:
		var res entriesResult
		if c.failure != actors.Folded {
			res.err = &routing.OutcomeError{Outcome: c.failure, Why: c.why}
		} else if c.local {
			return // it was handed over as it came
		} else if err := decodeAs(c, answerEntries, func(body []byte) (err error) {
			res, err = decodeEntries(c.shard, body)
			return err
		}); err != nil {
			res = entriesResult{err: &routing.OutcomeError{Outcome: actors.Unavailable, Why: err.Error()}}
		}
		c.entries <- res
	}
}

func tellBatch(c *Call, b *actors.Batch) {
	refuse := func(o actors.Outcome, why string) {
		b.Refused, b.Why, b.Lack, b.Untaken, b.Results, b.Watermark, b.Epoch = o, why, c.lack(), false, nil, 0, 0
	}
	if c.failure != actors.Folded {
		refuse(c.failure, c.why)
	} else if !c.local {
		if err := decodeAs(c, answerPublished, func(body []byte) error { return decodePublished(b, body) }); err != nil {
			refuse(actors.Unavailable, err.Error()+"; the events may or may not have been applied")
		}
	}
	b.Done(b)
}

// decodeAs reads an answer, which must be of a sort.
func decodeAs(c *Call, id int, read func([]byte) error) error {
	if int(c.reply.id) != id {
		return malformed("response has type %d, expected %d", c.reply.id, id)
	}
	return read(c.reply.body)
}

// lack is what a node of another binary lacks of the kind that a call is about.
func (c *Call) lack() *actors.Lack {
	s := c.reply.skew
	if s == nil || s.Kind == "" {
		return nil
	}
	l := &actors.Lack{Kind: s.Kind, Have: s.Have}
	if b := c.request.batch; b != nil {
		for i := range b.Events {
			if k := b.Events[i].Kind; k.Name == s.Kind {
				l.Version = k.Version
			}
		}
	}
	return l
}
