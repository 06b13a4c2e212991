package actors

import (
	"fmt"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/journal"
)

// Limits of what may be under way to one target shard. Beyond them the target is fed from the log again, later.
const (
	maxSends     = 4096
	maxSendBytes = 4 << 20
	// catchUpEntries are read at most in one step for a target that lags.
	catchUpEntries = 64
	// retryAfter a refusal (µs), twice as long after each further one, up to retryMost.
	retryAfter = 50_000
	retryMost  = 5_000_000
	// silence is how long what is under way may stay without an answer before it is sent again (µs).
	silence = 10_000_000
	// firstSilence replaces silence at the start of a leadership (µs).
	firstSilence = 500_000
	// tellEvery is how often the replicas that follow hear how far sends were taken in (µs).
	tellEvery = 1_000_000
	// probe is how many sends may be under way to a target that did not take the last ones in.
	probe = 64
)

// outbox hands the sends of committed records to their target shards, in log order. It keeps no sends: what a target
// did not confirm is in the log.
//
// A new leader calls begin. For each commit, take collects the sends of its records and send emits them; ack takes the
// responses. tick repeats what has timed out, and catchUp feeds lagging targets from the log.
type outbox struct {
	*core

	targets map[uint64]*target
	touched []*target // with an open Inbound
	taken   []taken   // what goes into those
	pending pendingTargets
	lagging []*target
	slow    int    // targets that lag although they take sends in
	late    uint64 // index of the last entry whose sends leave behind its commit; those of later ones may leave before theirs
	held    uint64 // index of the split by which the shard was made: what was sent before is not known to be taken in; 0: it is
	told    uint64 // the cursor that followers were told of, and when
	toldAt  int64
	began   int64        // the first tick of this leadership (µs)
	hurry   bool         // see [Shard.Hurry]
	reader  entry.Reader // for an entry whose sends leave early, and its record: their lists are used again
	record  entry.Record
}

// target is what the outbox knows of one target shard.
type target struct {
	shard     uint64
	place     int              // in pendingTargets, from 1; 0 if it has confirmed all sends
	confirmed uint64           // the index up to which it has, while it has a place
	sent      persistence.Mark // the last send handed over
	link      persistence.Mark // what the next Inbound names as the one before
	flying    []parcel         // handed over and not confirmed
	count     int
	bytes     int
	lags      bool  // sends behind sent are to be read from the log
	away      bool  // refused or did not answer the last time
	retry     int64 // not before
	pause     int64 // between the last refusal and that
	fed       bool  // this reading of the log is for it too
	open      *Inbound
	fill      int // sends that go into it
}

// taken is a send on its way into the open Inbound of its target.
type taken struct {
	to   *target
	send Sent
}

// parcel is one Inbound under way.
type parcel struct {
	first        uint64 // index of its first send
	last         persistence.Mark
	count, bytes int
	seen         int64 // by the first tick (µs)
	hurried      bool
}

func (o *outbox) target(shard uint64, from persistence.Mark) *target {
	t := o.targets[shard]
	if t == nil {
		if o.targets == nil {
			o.targets = map[uint64]*target{}
		}
		t = &target{shard: shard, sent: from}
		o.targets[shard] = t
	}
	return t
}

func (o *outbox) reset() { *o = outbox{core: o.core} }

// after is a mark behind all sends of an entry.
func after(index uint64) persistence.Mark {
	return persistence.Mark{Index: index, Ordinal: math.MaxUint32, Effect: math.MaxUint32}
}

// begin reads the log from the stored cursor: what lies behind it may have been lost on the way. Targets know what they
// took in before.
func (o *outbox) begin(fx *Effects) error {
	o.began = 0
	if o.held != 0 {
		return nil
	}
	applied, _ := o.index.Applied()
	for index := o.index.Outbox.Delivered() + 1; index <= applied; index++ {
		if err := o.read(index, false); err != nil {
			return err
		}
	}
	o.send(fx)
	return nil
}

// read takes the sends of one entry of the log; see takeFor.
func (o *outbox) read(index uint64, again bool) error {
	term, data, err := o.index.Entries.Data(index)
	if err != nil {
		return fmt.Errorf("outbox: %w", err)
	}
	if len(data) == 0 {
		return nil
	}
	r, err := entry.Open(data)
	if err != nil {
		return fmt.Errorf("outbox: shard %d index %d: %w", o.cfg.Shard, index, err)
	}
	// The read starts at a send, where the previous data entry is not known.
	slot := journal.Slot{Lineage: o.index.Splits.LineageOf(index), Index: index, Term: term, Previous: journal.AnyData}
	if !slot.Fits(&r.Header) {
		return nil
	}
	for rec, err := range journal.Records(r) {
		if err != nil {
			return fmt.Errorf("outbox: shard %d index %d: %w", o.cfg.Shard, index, err)
		}
		o.takeFor(index, rec, again)
	}
	return nil
}

// early hands over the sends of the entry that is proposed next, where there is one log, and tells whether it did. The sends of a
// large entry wait for its commit: there is so much to do then that nobody gains by reading it twice.
func (o *outbox) early(index uint64, data []byte, fx *Effects) bool {
	if !o.cfg.OneLog {
		return false
	}
	applied, _ := o.index.Applied()
	if o.held != 0 || len(data) > smallBytes || applied < o.late {
		o.late = index // and so do all behind it, or they would overtake it
		return false
	}
	err := o.reader.Reset(data)
	for err == nil {
		var more bool
		if more, err = o.reader.Next(&o.record); !more {
			break
		}
		o.take(index, &o.record)
	}
	if err != nil {
		panic(fmt.Errorf("shard %d: cannot decode a newly built entry: %w", o.cfg.Shard, err))
	}
	o.send(fx)
	return true
}

// take notes the sends of a record that was just committed, or is about to be.
func (o *outbox) take(index uint64, rec *entry.Record) {
	if len(rec.Effects) > 0 && o.held == 0 {
		o.takeFor(index, rec, false)
	}
}

// takeFor notes the sends of a record: for all targets that do not lag, or again for those that are fed from the log.
func (o *outbox) takeFor(index uint64, rec *entry.Record, again bool) {
	for i := range rec.Effects {
		e := &rec.Effects[i]
		if e.Type != entry.Send {
			continue
		}
		to := o.cfg.Route(e.Kind, e.Key)
		m := persistence.Mark{Index: index, Ordinal: rec.Ordinal, Effect: uint32(i)}
		t := o.target(to, after(index-1))
		if !t.sent.Less(m) || again && !t.fed || !again && t.lags {
			continue
		}
		if t.full() {
			o.set(t, true, t.away)
			continue
		}
		if t.open == nil {
			t.open = &Inbound{From: o.cfg.Shard, To: to, Lineage: o.index.Lineage(), Previous: t.link}
			t.flying = append(t.flying, parcel{first: index})
			o.touched = append(o.touched, t)
		}
		at := rec.EventTime
		if at == 0 {
			at = rec.Time * 1000 // what the sending turn took for its event time
		}
		o.taken = append(o.taken, taken{t, Sent{Mark: m, Kind: e.Kind, Key: e.Key, Token: e.Token, Event: e.Event, Payload: e.Payload,
			SenderKind: rec.Kind, SenderKey: rec.Key, Time: rec.Time, EventTime: at, Hops: rec.Hops, Trace: rec.Trace}})
		t.fill++
		p := &t.flying[len(t.flying)-1]
		p.last, p.count, p.bytes = m, p.count+1, p.bytes+len(e.Payload)
		t.sent, t.link = m, m
		o.pending.update(t)
		t.count++
		t.bytes += len(e.Payload)
		o.Stats.Sends++
	}
}

// keptTaken is how much room for sends the outbox keeps between two steps.
const keptTaken = 4096

// send hands over what was taken. Each target gets memory of its own, of the right size: a slow one must not hold what went
// to the others.
func (o *outbox) send(fx *Effects) {
	if len(o.taken) == 0 {
		return
	}
	for _, t := range o.touched {
		t.open.Sends = make([]Sent, 0, t.fill)
	}
	for i := range o.taken {
		in := o.taken[i].to.open
		in.Sends = append(in.Sends, o.taken[i].send)
	}
	for _, t := range o.touched {
		fx.Sends = append(fx.Sends, t.open)
		t.open, t.fill = nil, 0
	}
	clear(o.taken)
	clear(o.touched)
	o.taken, o.touched = o.taken[:0], o.touched[:0]
	if cap(o.taken) > keptTaken {
		o.taken = nil
	}
}

// ack takes the answer of a target.
func (o *outbox) ack(a *Ack, now int64) {
	t := o.targets[a.From]
	if t == nil {
		return
	}
	// who led this shard before may have sent to that one already; it goes on when this node has heard of it
	if a.Gave > o.cfg.Shards {
		o.back(t, after(o.index.Outbox.Delivered()), now)
		return
	}
	if a.Refused {
		// what the stored cursor covers was taken in, whatever the target knows to say
		floor := after(o.index.Outbox.Delivered())
		if floor.Less(a.Mark) {
			floor = a.Mark
		}
		if t.away && len(t.flying) == 0 { // of the try that was refused before: it is refused message by message
			if t.sent.Less(floor) {
				t.sent = floor
				o.pending.update(t)
			}
			return
		}
		o.back(t, floor, now)
		return
	}
	n := 0
	for n < len(t.flying) && !a.Mark.Less(t.flying[n].last) {
		t.count -= t.flying[n].count
		t.bytes -= t.flying[n].bytes
		n++
	}
	if n == 0 {
		return // what is void by now says nothing of who leads the target now
	}
	t.flying = append(t.flying[:0], t.flying[n:]...)
	o.set(t, t.lags, false)
	t.pause = 0
}

// back lets a target be fed from the log again, from behind a send: what is under way is void for it.
func (o *outbox) back(t *target, to persistence.Mark, now int64) {
	t.flying, t.count, t.bytes = nil, 0, 0
	t.sent, t.link = to, persistence.Mark{}
	t.pause = retry.Next(t.pause, retryAfter, retryMost)
	t.retry = now + t.pause
	o.set(t, true, true)
}

// set tells how a target stands. One that does not answer holds nobody up: its sends are in the log. One that takes them
// in too slowly does.
func (o *outbox) set(t *target, lags, away bool) {
	switch {
	case lags && !t.lags:
		o.lagging = append(o.lagging, t)
	case t.lags && !lags:
		o.lagging = slices.DeleteFunc(o.lagging, func(other *target) bool { return other == t })
	}
	if t.lags && !t.away {
		o.slow--
	}
	if lags && !away {
		o.slow++
	}
	t.lags, t.away = lags, away
	o.pending.update(t)
}

// tick sends again what was under way for too long: it or its answer was lost.
func (o *outbox) tick(now int64) {
	if o.began == 0 || now < o.began {
		o.began = now
	}
	for _, t := range slices.Clone(o.pending) {
		if len(t.flying) == 0 {
			continue
		}
		p := &t.flying[0]
		if p.seen == 0 || now < p.seen { // or the clock was set back
			p.seen = now
		} else if now-p.seen >= o.timeout(p) {
			o.back(t, after(p.first-1), now)
		}
	}
}

// timeout grows with the age of the leadership. Until a target's node learns of a new leader, its acknowledgements go
// to the former one, which may be down.
func (o *outbox) timeout(p *parcel) int64 {
	return min(silence, max(firstSilence, p.seen-o.began))
}

// Resend makes a shard repeat its unconfirmed sends without waiting for their timeout, because a link was lost.
type Resend struct{}

func (o *outbox) resend(now int64) {
	for _, t := range slices.Clone(o.pending) {
		if len(t.flying) > 0 {
			o.back(t, after(t.flying[0].first-1), now)
		}
	}
}

// due tells whether a target may be tried again. A moment further off than any pause means that the clock was set back.
func (t *target) due(now int64) bool { return now >= t.retry || t.retry-now > retryMost }

// full tells whether no more may be under way to a target, hungry whether it may be fed from the log.
func (t *target) full() bool {
	return t.count >= maxSends || t.bytes >= maxSendBytes || t.away && t.count >= probe
}

func (t *target) hungry() bool {
	return t.count <= maxSends/2 && t.bytes <= maxSendBytes/2 && (!t.away || t.count == 0)
}

// catchUp feeds the targets that lag and have room again from the log. One reading serves all of them. next is the
// index of the open entry.
func (o *outbox) catchUp(now int64, next uint64, fx *Effects) error {
	if len(o.lagging) == 0 || !o.leading {
		return nil
	}
	applied, _ := o.index.Applied()
	index := applied + 1
	var fed []*target
	for _, t := range o.lagging {
		if t.due(now) && t.hungry() {
			t.fed, fed = true, append(fed, t)
			index = min(index, max(t.sent.Index, o.index.Floor().Index+1))
		}
	}
	for n := 0; n < catchUpEntries && index <= applied; n++ {
		if err := o.read(index, true); err != nil {
			return err
		}
		hungry := false
		for _, t := range fed {
			// one that is full goes on from its last send; nothing behind it may be handed over before
			if !t.full() {
				hungry = true
				if here := after(index); t.sent.Less(here) {
					t.sent = here
					o.pending.update(t)
				}
			}
		}
		if !hungry {
			break
		}
		index++
	}
	for _, t := range fed {
		if !t.full() {
			if !t.sent.Less(after(applied)) {
				o.set(t, false, t.away)
				o.late = next - 1 // it was passed over in what is under way
			} else {
				fx.Again = true
			}
		}
		t.fed = false
	}
	o.send(fx)
	return nil
}

// cursor is the index up to which all sends were taken in by their targets.
func (o *outbox) cursor(applied uint64, ignored ...uint64) uint64 {
	if o.held != 0 {
		return o.held
	}
	return min(applied, o.pending.confirmed(0, ignored))
}

// Delivered returns the last applied index, and the index up to which the targets have committed the shard's sends.
// The latter is 0 while a new shard waits for the sends from before its split.
func (s *Shard) Delivered() (applied, delivered uint64) { return s.DeliveredExcept(nil) }

// DeliveredExcept is [Shard.Delivered] without the sends to some shards.
func (s *Shard) DeliveredExcept(ignored []uint64) (applied, delivered uint64) {
	if applied = s.Applied(); s.outbox.held != 0 {
		return applied, 0
	}
	return applied, s.outbox.cursor(applied, ignored...)
}

// quiet tells whether all sends were taken in.
func (o *outbox) quiet() bool { return len(o.pending) == 0 && o.held == 0 }

// AwaitsAcks reports whether further sends can leave only after an [Ack].
func (s *Shard) AwaitsAcks() bool { return len(s.outbox.lagging) > 0 }

// tellTakenIn tells the replicas that follow how far sends were taken in, where that has changed. Without it each would know only
// what was so when it led the last time, and read all entries since then before it leads again.
func (o *outbox) tellTakenIn(now int64, fx *Effects) {
	if since := now - o.toldAt; !o.leading || since >= 0 && since < tellEvery {
		return
	}
	applied, _ := o.index.Applied()
	if c := o.cursor(applied); c > o.told {
		o.told, o.toldAt, fx.TakenIn = c, now, c
		o.index.Outbox.Raise(c)
	}
}

// Hurry makes the targets commit the sends that are on their way without lingering. Call it before waiting for
// [Shard.Delivered].
func (s *Shard) Hurry() { s.outbox.hurry = s.cfg.Linger }

// hurryTargets sends an empty Inbound after each target's last one.
func (o *outbox) hurryTargets(fx *Effects) {
	if !o.hurry {
		return
	}
	o.hurry = false
	for _, t := range o.pending {
		if len(t.flying) == 0 || t.flying[len(t.flying)-1].hurried {
			continue
		}
		t.flying[len(t.flying)-1].hurried = true
		fx.Sends = append(fx.Sends, &Inbound{From: o.cfg.Shard, To: t.shard, Lineage: o.index.Lineage()})
	}
}

// reroute goes on with a target that was split.
func (o *outbox) reroute(now int64, in Reroute) {
	o.cfg.Route, o.cfg.Shards = in.Route, max(o.cfg.Shards, in.To)
	if t := o.targets[in.From]; t != nil && o.leading {
		o.halve(t, in.To, now)
	}
}

// halve feeds a target and the other half of it from behind what is known to be taken in.
func (o *outbox) halve(t *target, to uint64, now int64) {
	from := t.sent
	if len(t.flying) > 0 {
		from = after(t.flying[0].first - 1)
	}
	other := o.target(to, from)
	for _, half := range [...]*target{t, other} {
		o.back(half, from, now)
		half.pause, half.retry = 0, now
	}
}

// deliver lets sends leave that waited for those of the shard that this one was made of.
func (o *outbox) deliver(fx *Effects) error {
	if o.held == 0 {
		return nil
	}
	o.held = 0
	return o.begin(fx)
}

// TakenIn is an index up to which all sends of the shard are known to be taken in by their targets.
func (s *Shard) TakenIn() uint64 { return s.outbox.takenIn() }

func (o *outbox) takenIn() uint64 {
	if !o.leading {
		return o.index.Outbox.Delivered()
	}
	applied, _ := o.index.Applied()
	return o.cursor(applied)
}
