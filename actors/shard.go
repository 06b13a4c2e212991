package actors

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors/heat"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Limits of a shard. They are bounds of memory and latency, not tuning knobs.
const (
	// flushBytes closes the open entry.
	flushBytes = 64 << 10
	// smallFlights entries may be under way as long as they have no more than smallBytes: where there is little to do, an
	// event waits for its own sync only, and where there is much, entries fill.
	smallFlights = 4
	smallBytes   = 4 << 10
	// maxUncommitted bytes may be proposed or open before the shard asks for no more events. It stays below what Raft
	// would refuse.
	maxUncommitted = 8 << 20
	// maxHops is how many sends may follow from one event.
	maxHops = 64
	// snapshotChunk is the largest part of a state in one record.
	snapshotChunk = 256 << 10
	// producerIdle is how long a producer may be silent before it is forgotten, in journal time (µs).
	producerIdle = 7 * 24 * 3600 * 1e6
	// sweepEvery is how often idle producers are looked for (µs).
	sweepEvery = 3600 * 1e6
)

// Config of a shard.
type Config struct {
	// Shard id, of Shards 1 to n.
	Shard, Shards uint64
	// Catalog of kinds.
	Catalog *grains.Catalog
	// Guard may be nil. A kind that the catalog lacks then counts as retired.
	Guard Guard
	// LeaderTerm returns the term of a shard's latest known leader, or 0. It may be nil.
	LeaderTerm func(shard uint64) uint64
	// MaxStateBytes is the largest encoded state that a grain may grow to; 64 MiB by default.
	MaxStateBytes int64
	// Index is the derived state of the shard, open at its last checkpoint.
	Index *persistence.Index
	// System that the activations are actors of.
	System *actor.ActorSystem
	// Route returns the shard of a grain.
	Route func(kind string, key []byte) uint64
	// Split is called when the shard has applied the entry, at an index, by which it gives half of its grains away, on every
	// replica: before it applies anything behind it, or writes anything of it. It may be called again after a restart. An error
	// ends the shard. May be nil.
	Split func(d entry.Division, index uint64) error
	// Pool is the memory for activations, shared with the node's other shards.
	Pool *Pool
	// MemoryBudget is the size in bytes of the shard's own pool, which it uses if Pool is nil.
	MemoryBudget int64
	// CheckpointRecords after which derived keys are written; 4,096 by default.
	CheckpointRecords int
	// CutGrains that a step snapshots at most when the version of their logic was raised; 16 by default.
	CutGrains int
	// FloorStepBytes of the log are passed by one floor record; by default 1 MiB, and more under load.
	FloorStepBytes int
	// Flights are how many entries may be under way while they are small; 4 by default.
	Flights int
	// BatchSize, if set, returns the current size at which an entry is closed, in place of 64 KiB. It also replaces
	// Flights, which then falls as the size rises.
	BatchSize func() int64
	// OneLog tells that the entries of all shards that this one sends to stand in one log, in the order in which they are proposed,
	// and are committed by being written there: on a node without others. Then sends leave with the proposal of their entry and not
	// after its commit, as long as entries are small (docs/adr/0002).
	OneLog bool
	// Linger lets an entry with only sends that nobody awaits wait for the next Tick.
	Linger bool
	// ExactTime is for a simulated clock, with a leader that never changes. A deletion then moves the journal time
	// ahead of that clock only if the grain has an unanswered reply token.
	ExactTime bool
	// Watch is told of each turn; may be nil. Condemned are events whose turns are not to run; nil with Watch.
	Watch     Watch
	Condemned *Condemned
	// Pacer may be nil, which leaves floor steps and scans unthrottled.
	Pacer Pacer
	// Tracer may be nil.
	Tracer Tracer
	// Observe, if set, is called for each committed record that this replica made as leader, so for no record twice.
	// It must not block, or keep the record.
	Observe func(*entry.Record)
}

// Shard is the machine of one shard. See the package documentation.
type Shard struct {
	cfg      Config
	index    *persistence.Index
	term     uint64 // in which this replica was elected; 0: it follows
	round    uint64 // of that term
	ledTerm  uint64 // the last term in which this replica took events
	leading  bool
	idWindow int64 // the longest of all kinds, µs
	journal  journalClock
	pinned   map[string]*grains.Definition // kinds that run an earlier version, by name

	// speculative state, from here to the outbox
	next       uint64 // index of the open entry
	prev       uint64 // index of the data entry before it
	time       int64  // journal time of the last record
	builder    entry.Builder
	open       flight
	flights    []flight // proposed and not yet committed, consecutive
	pending    int      // bytes of both
	entryBytes int      // size that closes the open entry
	changing   uint64   // index of the flight that changes the configuration; 0: none does
	producers  map[string]*producer
	inbox      map[uint64]persistence.Mark
	ids        map[uint64]pendingID              // of flights and the open entry
	settling   map[letterName]bool               // dead letters settled in flights and the open entry
	grains     map[string]map[string]*activation // by kind and key
	residents  residents
	entries    indexEntries
	evicted    uint64 // Stats.Evictions at the last checkpoint
	warmed     int64  // when states were shared with this replica last, µs

	cuts      []*cut          // versions that are being raised; see cut
	gives     *entry.Division // a split that is proposed; nil: none is
	examining bool            // elected, but what the journal needs is still looked for
	unfit     *Unfit          // elected, but not able to lead
	premature bool            // unfit until the cluster activates a version that this binary has

	projectors []*Projector

	reminders reminders
	floor     floorWork
	// hasDeleted is false if no name was ever reused in this shard.
	hasDeleted bool

	suspended  map[grains.Ref]error // with the cause
	unreported []Suspension
	replaying  Stuck // the replayed turn that is running
	audit      audit
	sampler    sampler
	reported   map[uint64]int64 // sizes of large states, by name hash

	panics     map[panicSite]bool                   // that were reported
	tinyCopies map[*grains.Definition]proto.Message // see beginUndo

	// covered is set from checkState until markHead, if the turn gets a snapshot of the state covering.
	covered  bool
	covering []byte

	memories   memories
	delivering bool // the running input is an Inbound

	outbox outbox
	asks   asks
	reads  []*Read
	tails  []*Read // that wait for an entry beyond the last applied
	// reads that arrived since the last request to confirm leadership wait for the next token
	token, confirmed uint64
	asked            bool
	swept            int64
	runner           grains.Runner
	replayer         grains.Runner
	stateBuf         []byte
	arena            []byte // keys of effects
	message          turnMessage
	props            *actor.Props
	spawning         *grainActor
	spare            []*grainActor
	rec, snapshotRec entry.Record
	headBuf, nameBuf []byte
	effects          []entry.Effect
	keyBuf           []byte
	copies           *grains.TurnReads // of the running input, if it is a [Prepared]
	decoded          []Decoded
	postponed        postponement
	retrying         bool // the present turn retries a dead letter
	extensions       [5]entry.Extension
	fingerprint      [8]byte
	Stats            Stats
	// Heat finds the grains that run most turns here.
	Heat heat.Sketch
}

// Stats are counters since the shard was made.
type Stats struct {
	Turns, Rejected, DeadLetters, Duplicates, Sends, Snapshots, Activations, Passivations, Entries, Checkpoints uint64
	// Evictions are the passivations for lack of memory, and Reloads the activations of recently evicted grains.
	Evictions, Reloads uint64
	// IndexEntries are the grains that were created without an activation.
	IndexEntries uint64
	// Answers are the replies to events of this shard that later turns gave.
	Answers uint64
	// Reminders that fired.
	Reminders uint64
	// Cut are the grains that were snapshotted because the version of their logic was raised.
	Cut uint64
	// Events are the turns of events that clients published, and EventBytes the payloads of all turns.
	Events, EventBytes uint64
	// Commits are how long entries took from their first turn until they were applied, to the precision of a step.
	Commits Latencies
}

// Add adds the counters of another shard.
func (s *Stats) Add(o Stats) {
	s.Turns += o.Turns
	s.Rejected += o.Rejected
	s.DeadLetters += o.DeadLetters
	s.Duplicates += o.Duplicates
	s.Sends += o.Sends
	s.Snapshots += o.Snapshots
	s.Activations += o.Activations
	s.Passivations += o.Passivations
	s.Evictions += o.Evictions
	s.Reloads += o.Reloads
	s.IndexEntries += o.IndexEntries
	s.Entries += o.Entries
	s.Checkpoints += o.Checkpoints
	s.Reminders += o.Reminders
	s.Cut += o.Cut
	s.Answers += o.Answers
	s.Events += o.Events
	s.EventBytes += o.EventBytes
	s.Commits.Add(&o.Commits)
}

// flight is an entry with those who wait for it.
type flight struct {
	index   uint64
	since   int64 // journal time when its first record was added
	data    []byte
	conf    bool // it changes the group's configuration, and has no data
	sends   bool // some of its turns sent something
	awaited bool // it must not linger
	batches []*Batch
	acks    []*Ack
	settles []*Settle
	ids     []uint64
	answers []asked
	claims  []claim
}

// NewShard returns the machine of a shard, following.
func NewShard(cfg Config) *Shard {
	if cfg.CheckpointRecords == 0 {
		cfg.CheckpointRecords = checkpointRecords
	}
	if cfg.CutGrains == 0 {
		cfg.CutGrains = cutGrains
	}
	if cfg.Flights == 0 {
		cfg.Flights = smallFlights
	}
	if cfg.MaxStateBytes == 0 {
		cfg.MaxStateBytes = defaultMaxState
	}
	if cfg.Pool == nil {
		cfg.Pool = NewPool(cfg.MemoryBudget)
	}
	s := &Shard{cfg: cfg, index: cfg.Index, Heat: heat.Sketch{Seed: cfg.Shard}, reported: map[uint64]int64{}}
	s.entryBytes, s.residents.pool = flushBytes, cfg.Pool
	s.panics, s.tinyCopies = map[panicSite]bool{}, map[*grains.Definition]proto.Message{}
	s.audit.contradicted = map[handlerID][]witness{}
	s.sampler.first = map[handlerID]*[changedAfter]uint64{}
	for _, k := range cfg.Catalog.Kinds() {
		s.idWindow = max(s.idWindow, k.IDWindow.Microseconds())
	}
	s.props = actor.PropsFromProducer(func() actor.Actor { return s.spawning },
		actor.WithMailbox(func() actor.Mailbox { return &s.spawning.mailbox }),
		actor.WithDispatcher(actor.NewSynchronizedDispatcher(math.MaxInt)))
	s.empty()
	s.forget()
	return s
}

// empty drops all activations.
func (s *Shard) empty() {
	for a := range s.residents.all() {
		s.releaseActor(a)
	}
	s.stopSpareActors()
	s.entries = indexEntries{byName: map[grains.Ref]persistence.State{}}
	s.grains = map[string]map[string]*activation{}
	s.residents.reset()
}

// forget drops all speculative state. Grains in memory of a shard that did not lead rest on committed records only.
func (s *Shard) forget() {
	s.projectors = nil
	if s.leading {
		s.empty()
	}
	s.producers = map[string]*producer{}
	s.inbox = map[uint64]persistence.Mark{}
	s.ids = map[uint64]pendingID{}
	s.settling = map[letterName]bool{}
	s.open, s.flights, s.pending, s.changing = flight{}, nil, 0, 0
	s.builder.Reset(0)
	s.outbox, s.reminders, s.floor = outbox{}, reminders{}, floorWork{turns: s.Stats.Turns}
	s.asks, s.memories = newAsks(), memories{}
	s.suspended = map[grains.Ref]error{}
	clear(s.sampler.first)
	s.cuts, s.examining, s.unfit, s.premature = nil, false, nil, false
	s.leading, s.asked, s.gives = false, false, nil
	s.cfg.Condemned.lost()
}

// Leading tells whether the shard takes events.
func (s *Shard) Leading() bool { return s.leading }

// Term in which this replica was elected; 0 while it follows.
func (s *Shard) Term() uint64 { return s.term }

// Applied is the index of the last entry that was applied.
func (s *Shard) Applied() uint64 {
	index, _ := s.index.Applied()
	return index
}

// Proposed is the index of the last entry that was proposed or applied.
func (s *Shard) Proposed() uint64 { return s.Applied() + uint64(len(s.flights)) }

// Overloaded tells whether the shard wants no more client events for now: too much is uncommitted, or a target of its
// sends takes them in too slowly.
func (s *Shard) Overloaded() bool { return s.pending > maxUncommitted || s.outbox.slow > 0 }

// Quiet tells whether everything that came in is committed and answered.
func (s *Shard) Quiet() bool {
	return s.builder.Len() == 0 && len(s.flights) == 0 && len(s.reads) == 0 && s.outbox.quiet()
}

// slumber is how long a shard may go without a tick (µs), and somewhat more.
const slumber = 5.5e6

// Awake tells whether the shard has something to do by the clock before long: sends under way, or a reminder that is due.
func (s *Shard) Awake(now int64) bool {
	return s.leading && (!s.outbox.quiet() || s.builder.Len() > 0 || s.reminders.due || s.reminders.flying > 0 ||
		s.index.NextDue() <= s.clock(now)+slumber)
}

// Activations is the number of grains in memory, and their estimated size in bytes.
func (s *Shard) Activations() (n int, bytes int64) { return s.residents.count, s.residents.bytes }

// Step lets the machine take one input at a time (Unix microseconds) and appends what it wants done to fx. Inputs are
// *Batch, GiveUp, *Read, GiveUpRead, *Settle, *Inbound, *Prepared, *Ack, TakenIn, *Committed, Lead, Lost, Confirmed,
// Reconfigure, Split, Reroute, Resend, Deliver, ChangeManifest, Truncate, Checkpoint, Idle and Tick.
// An error ends the shard: it can neither lead nor follow any more.
func (s *Shard) Step(now int64, input any, fx *Effects) error {
	s.journal = journalClock{wall: now, time: s.clock(now)}
	s.adoptVersions(fx)
	if s.cfg.BatchSize != nil {
		s.entryBytes = int(s.cfg.BatchSize())
		s.cfg.Flights = max(1, smallFlights*flushBytes/s.entryBytes)
	}
	switch in := input.(type) {
	case *Batch:
		s.batch(now, in, fx)
	case *Inbound:
		s.delivering = true
		err := s.inbound(now, in, fx)
		s.delivering = false
		if len(in.Sends) == 0 {
			s.endLinger()
		}
		return err
	case *Prepared:
		return s.stepPrepared(now, in, fx)
	case *Committed:
		for _, e := range in.Entries {
			if err := s.apply(now, e, fx); err != nil {
				return err
			}
			if e.GetType() == raftpb.EntryNormal {
				continue
			}
			if err := s.checkConf(e, in.Confs[e.GetIndex()]); err != nil {
				return err
			}
		}
		s.outbox.send(fx)
		s.answer(fx)
		s.answerTails(fx)
		return s.checkpoint(false)
	case *Read:
		s.read(in, fx)
	case GiveUp:
		s.giveUp(in.Batch, fx)
	case GiveUpRead:
		s.giveUpRead(in.Read, fx)
	case *Settle:
		s.settle(now, in, fx)
	case Checkpoint:
		return s.checkpoint(true)
	case Reconfigure:
		s.reconfigure(in, fx)
	case Split:
		s.split(now, in, fx)
	case ChangeManifest:
		s.changeManifest(now, in, fx)
	case Truncate:
		return s.index.Truncate(in.Index)
	case Reroute:
		s.reroute(now, in)
	case Resend:
		s.outbox.resend(now)
	case Deliver:
		return s.deliver(fx)
	case *Ack:
		s.outbox.ack(s, in, now)
	case TakenIn:
		if !s.leading {
			s.index.RaiseOutbox(in.Index)
		}
	case Idle:
		if s.examining {
			if err := s.examine(fx); err != nil {
				return err
			}
		}
		if (!in.Hold || in.Reclaim) && s.gives == nil {
			if err := s.raiseFloor(now, fx); err != nil {
				return err
			}
		}
		if !in.Hold && s.gives == nil {
			if err := s.cutSome(now, fx); err != nil {
				return err
			}
			if err := s.fireSome(now, fx); err != nil {
				return err
			}
			if err := s.projectSome(fx); err != nil {
				return err
			}
		}
		if err := s.outbox.catchUp(s, now, fx); err != nil {
			return err
		}
		fx.Again = s.passivate() || fx.Again
		fx.Again = s.index.LearnIDs() || fx.Again
		if in.Hold {
			s.Hurry()
		}
		s.outbox.hurryTargets(s, fx)
		if s.builder.Len() > 0 && (in.Hold || !s.lingers()) && s.mayFlush() {
			s.flush(fx)
		}
		s.confirm(fx)
		fx.Suspended, s.unreported = append(fx.Suspended, s.unreported...), nil
		fx.Mismatches, s.audit.findings = append(fx.Mismatches, s.audit.findings...), nil
		return s.checkpoint(false) // states of those that left memory may have filled it
	case Confirmed:
		s.asked = false
		s.confirmed = max(s.confirmed, in.Token)
		s.answer(fx)
	case Lead:
		s.lose(fx)
		s.term, s.round = in.Term, in.Round
	case Lost:
		s.lose(fx)
	case Tick:
		s.endLinger()
		s.memories.age(s.journal.time)
		s.outbox.tick(now)
		s.tellTakenIn(now, fx)
		s.tickReminders(now)
		s.cool(now)
		return s.sweep(now, fx)
	default:
		return fmt.Errorf("shard %d: unknown input %T", s.cfg.Shard, input)
	}
	return nil
}

// lead begins to lead: an empty entry of this term is applied, and with it everything that could be committed before.
// Where this binary may lack logic that the journal needs, that is found out first.
func (s *Shard) lead(fx *Effects) error {
	if s.cfg.Guard != nil {
		s.cfg.Guard.Observe(s.index)
	}
	if s.unfit = s.pinVersions(); s.unfit != nil {
		s.premature, fx.Unfit = true, s.unfit
		return nil
	}
	s.cuts, s.unfit = s.planCuts(), nil
	for _, c := range s.cuts {
		s.examining = s.examining || len(c.lacks) > 0
	}
	for a := range s.residents.all() {
		if slices.ContainsFunc(s.cuts, func(c *cut) bool { return c.name == a.name.Kind }) {
			s.drop(a) // it was loaded as if it had no snapshot but those by count
		}
	}
	if s.examining {
		fx.Again = true
		return nil
	}
	return s.begin(fx)
}

// begin takes events from here on.
func (s *Shard) begin(fx *Effects) error {
	if err := s.recallDeletions(); err != nil {
		return err
	}
	s.leading, s.ledTerm = true, s.term
	applied, _ := s.index.Applied()
	s.next, s.prev, s.time = applied+1, s.index.LastData(), s.index.LastTime()
	s.open.index = s.next
	fx.Leading = true
	s.auditHandlers()
	s.loadSuspects()
	if _, split, made := s.index.Parent(); made && s.index.Outbox() <= split {
		s.outbox.held = split
	}
	return s.outbox.begin(s, fx)
}

// lose throws away what is not committed and tells those who wait.
func (s *Shard) lose(fx *Effects) {
	s.term = 0
	for _, f := range append(s.flights, s.open) {
		for _, b := range f.batches {
			s.refuse(b, Unavailable, "the shard lost its leader before the events were committed", fx)
		}
		for _, a := range f.acks {
			a.Refused, a.Mark = true, s.index.Inbox(a.Lineage)
			fx.Acks = append(fx.Acks, a)
		}
		s.loseSettles(&f, fx)
	}
	for _, r := range s.reads {
		s.failRead(r, failf(Unavailable, "the shard lost its leader before the read could be confirmed"), fx)
	}
	s.reads = nil
	s.loseAsks(fx)
	s.loseTails(fx)
	s.forget()
}

// Abandon answers all who wait, after a step failed. The machine must not be used again.
func (s *Shard) Abandon(fx *Effects) {
	s.lose(fx)
	s.empty() // a follower may hold shared states
}

func (s *Shard) refuse(b *Batch, o Outcome, why string, fx *Effects) {
	b.Refused, b.Why, b.Results, b.duplicates = o, why, nil, nil
	fx.Batches = append(fx.Batches, b)
}

// flush closes the open entry and proposes it.
func (s *Shard) flush(fx *Effects) {
	if s.builder.Len() == 0 {
		return
	}
	s.endLinger()
	data := s.builder.Close(entry.Header{Lineage: s.index.Lineage(), Term: s.term, Index: s.next, Previous: s.prev})
	s.open.data = data
	s.flights = append(s.flights, s.open)
	sent := s.open.sends && s.outbox.early(s, data, fx)
	fx.Proposals = append(fx.Proposals, Proposal{Term: s.term, Round: s.round, Index: s.next, Data: data, Sent: sent})
	s.pending += len(data) - s.builder.Size()
	s.prev = s.next
	s.next++
	s.open = flight{index: s.next}
	s.builder.Reset(0)
	s.Stats.Entries++
}

// mayFlush tells whether the open entry is closed now, or collects turns until an entry before it is committed.
func (s *Shard) mayFlush() bool {
	if len(s.flights) == 0 {
		return true
	}
	return len(s.flights) < s.cfg.Flights && s.pending-s.builder.Size() < smallBytes
}

// room closes the open entry when it is full. It comes before anything that asks for the index of the next record.
func (s *Shard) room(fx *Effects) {
	if s.builder.Size() >= s.entryBytes {
		s.flush(fx)
	}
}

// append adds a record to the open entry, whose index is s.next. Its time is the journal time.
func (s *Shard) append(rec *entry.Record) (ordinal uint32) {
	if s.builder.Len() == 0 {
		s.builder.Reset(rec.Time)
		s.open.since = s.journal.time // snapshots and logic changes carry the time of the previous record
	}
	for i := range rec.Effects {
		switch rec.Effects[i].Type {
		case entry.Send:
			s.open.sends = true
		case entry.Defer:
			s.asks.leaves(rec, s.next)
		}
	}
	s.noteChange(rec)
	before := s.builder.Size()
	ordinal = s.builder.Append(rec)
	s.pending += s.builder.Size() - before
	if !s.delivering || len(rec.Effects) > 0 || rec.Type == entry.Answer {
		s.endLinger()
	}
	return ordinal
}

// flightAt returns the flight or open entry of an index that is not applied, or nil.
func (s *Shard) flightAt(index uint64) *flight {
	if index == s.open.index && s.leading {
		return &s.open
	}
	if len(s.flights) > 0 && index >= s.flights[0].index {
		if i := index - s.flights[0].index; i < uint64(len(s.flights)) {
			return &s.flights[i]
		}
	}
	return nil
}

// last is the index of the newest entry with anything in it.
func (s *Shard) last() uint64 {
	if s.builder.Len() > 0 {
		return s.next
	}
	return s.next - 1
}

// fetch reads an entry, committed or on its way.
func (s *Shard) fetch(index uint64) (*entry.Directory, error) {
	if len(s.flights) > 0 && index >= s.flights[0].index {
		if f := s.flightAt(index); f != nil && f.data != nil {
			return entry.NewDirectory(f.data)
		}
	}
	return s.index.Directory(index)
}

// apply takes the next committed entry in.
func (s *Shard) apply(now int64, e *raftpb.Entry, fx *Effects) error {
	var visit func(*entry.Record)
	switch {
	case s.leading:
		visit = func(r *entry.Record) {
			s.outbox.take(s, e.GetIndex(), r)
			s.answered(r, fx)
			s.releaseAskers(r, fx)
		}
	case s.residents.count > 0:
		visit = func(r *entry.Record) { s.follow(e.GetIndex(), r) }
	}
	if s.cfg.Observe != nil && e.GetTerm() == s.ledTerm { // also if the next leader has committed the entry
		apply := visit
		visit = func(r *entry.Record) {
			if s.cfg.Observe(r); apply != nil {
				apply(r)
			}
		}
	}
	division, splits, err := s.prepareSplit(e)
	if err != nil {
		return err
	}
	err = s.index.Apply(e, visit)
	if errors.Is(err, persistence.ErrFenced) {
		if s.leading {
			s.startOver(fx) // of ours it can only be one that rests on others which never came to be
		}
		return nil
	}
	if err != nil {
		return err
	}
	if splits {
		if err := s.halved(division, e.GetIndex(), fx); err != nil {
			return err
		}
	}
	if len(s.flights) > 0 {
		f := &s.flights[0]
		if f.index != e.GetIndex() || e.GetTerm() != s.term || !f.made(e) {
			s.startOver(fx)
			return nil
		}
		s.land(f, fx)
		if !f.conf {
			s.Stats.Commits.Take(s.clock(now) - f.since)
		}
		if s.changing == f.index {
			s.changing = 0
		}
		s.flights = slices.Delete(s.flights, 0, 1) // there are few, and their memory is used again
	} else if s.leading {
		s.startOver(fx) // an entry that this leader did not make
		return nil
	}
	if s.term != 0 && !s.leading && e.GetTerm() == s.term && len(e.GetData()) == 0 && e.GetType() == raftpb.EntryNormal {
		return s.lead(fx)
	}
	if s.examining {
		return s.lead(fx) // somebody else leads by now, and what was counted may be true no more
	}
	return nil
}

// startOver throws the speculation away although nobody told that leadership is lost. The proposal fits nowhere, and so
// makes the group begin a new round.
func (s *Shard) startOver(fx *Effects) {
	again := Proposal{Term: s.term, Round: s.round}
	s.lose(fx)
	fx.Proposals = append(fx.Proposals, again)
}

// land answers those who waited for an entry.
func (s *Shard) land(f *flight, fx *Effects) {
	s.pending -= len(f.data)
	s.entries.forgetApplied(f.index)
	fx.Unrun = s.cfg.Condemned.landed(f.index, fx.Unrun)
	for _, h := range f.ids {
		if s.ids[h].Index == f.index {
			delete(s.ids, h)
		}
	}
	for _, at := range f.answers {
		if s.asks.uncommitted[at] == f.index {
			delete(s.asks.uncommitted, at) // the index knows it
		}
	}
	s.release(f)
	for _, b := range f.batches {
		s.finish(b, fx)
	}
	fx.Acks = append(fx.Acks, f.acks...)
	s.landSettles(f, fx)
}

// OpenDeadLetters is the number of committed dead letters that nobody retried or dropped.
func (s *Shard) OpenDeadLetters() int { return s.index.OpenDeadLetters() }

// sweep journals the expiry of producers that were idle for too long.
func (s *Shard) sweep(now int64, fx *Effects) error {
	wall, now := now, s.clock(now)
	if !s.leading || now-s.swept < sweepEvery {
		return nil
	}
	s.swept = now
	ids, err := s.index.IdleProducers(now - producerIdle)
	if err != nil {
		return fmt.Errorf("shard %d: %w", s.cfg.Shard, err)
	}
	for _, id := range ids {
		if p := s.producers[id]; p != nil && p.Time >= now-producerIdle {
			continue
		}
		s.rec = entry.Record{Type: entry.Expiry, Producer: id, Time: s.advance(wall, 0)}
		s.room(fx)
		s.append(&s.rec)
		s.producers[id] = &producer{Producer: &persistence.Producer{}} // the index knows it until this is committed
	}
	return nil
}
