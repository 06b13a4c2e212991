package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/segment"
)

const (
	// erasureBatch bounds the pause in which a replica forgets completed erasures.
	erasureBatch = 4096
	// coverBatch bounds the pause in which a leader snapshots grains for their expiry.
	coverBatch = 128
	// openCost is what admission is charged for reading a segment's index.
	openCost = 256 << 10
	// ruleTimeout is how long a pass waits for each shard that stores a limit.
	ruleTimeout = 5 * time.Second
)

// pass is one round of retention, erasure and reorganization on a shard.
type pass struct {
	compaction uint64 // that forced it, or 0
	child      uint64 // a split invalidates the plan
	policies   retention.Policies
	loadedAt   int64
	now        int64 // retention time
	filters    map[string]retention.Filter
	incomplete error           // why some limits or erasures are left out
	lost       []entry.Segment // are skipped
	after      uint64          // the erasures up to here wait only for them
	// floor must be reached before planning. The erasures up to eraseThrough are carried out.
	floor, eraseThrough uint64
	due                 []retention.Erasure
	planned             bool
	rewrites            []*retention.Rewrite
	uncovered           []persistence.GrainSeq // a later pass expires them, once their snapshots are sealed
}

// maintain starts a pass when one is due, and takes its next step.
func (l *leader) maintain(ctx context.Context) error {
	p, forced, lost := l.pass, l.forced(l.Shard), l.lostAmong(l.Segments)
	resumable := l.ErasedIntact() > l.ErasedThrough && (!l.skippedKnown || !slices.Equal(lost, l.skipped))
	switch {
	case p == nil && forced == 0 && !resumable && !l.due(l.maintainedAt, l.cfg.RewriteInterval):
		return nil
	case p == nil || forced > p.compaction || p.child != l.Child || !slices.Equal(lost, p.lost) ||
		l.policiesChanged(ctx, p):
		return l.beginPass(ctx, forced)
	case l.rewritable() < p.floor:
		return nil
	case !p.planned:
		return l.plan(ctx, p)
	case len(p.rewrites) > 0:
		return l.rewrite(ctx, p)
	case len(erasuresAfter(p.completable(), l.ErasedThrough)) > 0:
		l.propose(entry.ManifestChange{ErasedThrough: nextErased(p.completable(), l.ErasedThrough)}, func() {})
		return nil
	case l.ErasedIntact() < p.eraseThrough:
		l.propose(l.DeferErasures(p.eraseThrough), func() {})
		return nil
	case len(p.uncovered) > 0:
		n := min(coverBatch, len(p.uncovered))
		l.propose(entry.ManifestChange{}, func() { p.uncovered = p.uncovered[n:] })
		l.proposal.cover = p.uncovered[:n]
		return nil
	}
	l.skipped, l.skippedKnown = p.lost, true
	if found, err := l.reorganize(ctx); found {
		if err != nil && p.compaction == 0 && l.elapsed(l.maintainedAt, 2*l.cfg.RewriteInterval) {
			l.pass, l.maintainedAt = nil, l.now()-l.cfg.RewriteInterval.Microseconds() // retention must go on
		}
		return err
	}
	l.pass, l.maintainedAt = nil, l.now()
	if p.compaction != 0 && p.incomplete != nil {
		return p.incomplete // a compaction must apply every limit
	}
	l.shardCompacted(l.Shard, p.compaction)
	return nil
}

// completable returns the due erasures that precede every lost segment.
func (p *pass) completable() []retention.Erasure {
	if len(p.lost) == 0 {
		return p.due
	}
	return p.due[:len(p.due)-len(erasuresAfter(p.due, p.lost[0].First-1))]
}

func erasuresAfter(all []retention.Erasure, index uint64) []retention.Erasure {
	return all[sort.Search(len(all), func(i int) bool { return all[i].At > index }):]
}

// nextErased returns the index that completes the next batch of erasures.
func nextErased(due []retention.Erasure, done uint64) uint64 {
	due = erasuresAfter(due, done)
	return due[min(erasureBatch, len(due))-1].At
}

// policiesChanged keeps a pass that an outage has delayed from applying a policy that was withdrawn since.
func (l *leader) policiesChanged(ctx context.Context, p *pass) bool {
	if !l.elapsed(p.loadedAt, l.cfg.RewriteInterval) {
		return false
	}
	if len(p.policies) == 0 {
		return len(p.filters) > 0 // a topic's limit may have been raised
	}
	current, err := l.cfg.Policies(ctx)
	same := func(a, b *retention.Policy) bool { return proto.Equal(a, b) }
	if err != nil || !slices.EqualFunc(current, p.policies, same) {
		return true
	}
	p.loadedAt = l.now()
	return false
}

// rewritable returns the index up to which whole segments are below the floor.
func (l *leader) rewritable() uint64 {
	for _, s := range l.Segments {
		if s.Last > l.Floor {
			return min(s.First-1, l.Floor)
		}
	}
	return l.Floor
}

// loadRules also deletes idle grains. After an error, the pass has the rules that do not depend on what failed.
func (l *leader) loadRules(ctx context.Context, p *pass) error {
	ctx = shardcall.SkipUnavailable(ctx, ruleTimeout)
	var timeErr, policyErr, idleErr, messagingErr error
	p.now = l.now()
	if l.cfg.Time != nil { // first, because an operator may raise a limit and then resume
		p.now, timeErr = l.cfg.Time(ctx)
	}
	if l.cfg.Policies != nil {
		p.policies, policyErr = l.cfg.Policies(ctx)
	}
	if l.cfg.DeleteIdle != nil {
		idleErr = l.cfg.DeleteIdle(ctx, l.Shard, p.policies, p.now)
	}
	if l.cfg.Messaging != nil {
		p.policies, p.filters, messagingErr = l.cfg.Messaging(ctx, l.Shard, p.policies, p.now)
	}
	if policyErr != nil {
		p.policies = nil // a stored policy may override a built-in one
	}
	return cmp.Or(policyErr, timeErr, idleErr, messagingErr)
}

func (l *leader) beginPass(ctx context.Context, forced uint64) error {
	p := &pass{compaction: forced, child: l.Child, loadedAt: l.now(), lost: l.lostAmong(l.Segments)}
	if len(p.lost) > 0 && slices.Equal(p.lost, l.skipped) {
		p.after = l.ErasedIntact()
	}
	p.incomplete = l.loadRules(ctx, p)
	if p.incomplete != nil && forced != 0 && !l.due(l.maintainedAt, l.cfg.RewriteInterval) {
		return p.incomplete
	}
	if p.incomplete != nil && ctx.Err() == nil {
		l.cfg.Logger.Warn("cannot apply all retention limits in this pass", "shard", l.Shard, "error", p.incomplete)
	}
	due, err := l.cfg.Store.Erasures(l.Shard, math.MaxInt)
	if err != nil {
		return err
	}
	if due = erasuresAfter(due, p.after); forced != 0 {
		// This always takes a commit, so a deposed leader cannot finish the pass.
		p.floor = l.cfg.Replicas.Get(l.Shard).Status().Applied
	} else {
		fresh := erasuresAfter(due, l.ErasedIntact())
		journalTime := l.now() + l.cfg.Replicas.Get(l.Shard).Status().Ahead
		due = due[:len(due)-len(fresh)+len(retention.Due(fresh, journalTime, l.cfg.EraseDelay))]
	}
	if len(due) > 0 {
		p.due, p.eraseThrough = due, due[len(due)-1].At
	}
	p.floor, l.pass = max(p.floor, p.eraseThrough), p
	return nil
}

// forward passes the due erasures to the shards that share this one's history. Once that has delayed expiry by a whole
// period, the pass leaves them to the next one.
func (l *leader) forward(ctx context.Context, p *pass) error {
	if p.eraseThrough == 0 || l.cfg.Forward == nil {
		return nil
	}
	err := l.cfg.Forward(ctx, l.Shard, erasuresAfter(p.due, l.ErasedIntact()))
	if err == nil {
		return nil
	}
	err = fmt.Errorf("passing deletions to the other halves of splits: %w", err)
	deferred := l.ErasedIntact() > l.ErasedThrough // a finished pass counts as an attempt at those
	if deferred || !l.due(l.maintainedAt, 2*l.cfg.RewriteInterval) {
		return err
	}
	l.cfg.Logger.Warn("cannot erase in this pass", "shard", l.Shard, "error", err)
	p.due, p.eraseThrough, p.incomplete = nil, 0, err
	return nil
}

func (l *leader) plan(ctx context.Context, p *pass) (err error) {
	if err := l.forward(ctx, p); err != nil {
		return err
	}
	in := retention.Input{Now: p.now, Policies: p.policies, Catalog: l.cfg.Catalog, Open: l.open,
		Manifest: l.Manifest, Lost: p.lost, Floor: l.Floor, Filters: p.filters,
		EraseThrough: p.eraseThrough, FirstHash: l.FirstHash, LastHash: l.LastHash, SplitIndex: l.SplitIndex}
	if in.Pending, err = l.cfg.Store.Erasures(l.Shard, math.MaxInt); err != nil {
		return err
	}
	in.Pending = erasuresAfter(in.Pending, p.after)
	var expired []persistence.GrainSeq
	in.NeedsSnapshot = func(g persistence.GrainSeq) { expired = append(expired, g) }
	p.rewrites, err = retention.Plan(ctx, in)
	if err != nil {
		return err
	}
	p.uncovered, err = l.cfg.Store.Uncovered(l.Shard, expired)
	p.planned = err == nil
	return err
}

func (a *Archiver) open(ctx context.Context, info segment.Info) (*segment.Reader, error) {
	if err := a.cfg.Admit(ctx, false, openCost); err != nil {
		return nil, err
	}
	return segment.Open(ctx, a.Store(), info, nil)
}

var errUnchanged = errors.New("the rewrite changes nothing")

// rewrite proposes the first rewrite of a pass. Later ones depend on it.
func (l *leader) rewrite(ctx context.Context, p *pass) error {
	r, next := p.rewrites[0], func() { p.rewrites = p.rewrites[1:] }
	if l.cfg.Preserve != nil {
		err := l.cfg.Preserve(ctx, l.Shard, r)
		if err != nil && p.compaction != 0 {
			p.planned = false // a compaction must apply every policy
			return err
		} else if err != nil && ctx.Err() == nil {
			l.cfg.Logger.Warn("cannot expire superseded records in this pass", "shard", l.Shard, "error", err)
		}
	}
	info, err := l.write(ctx, func(w *segment.Writer) error {
		src, err := l.open(ctx, r.Segment)
		if err != nil {
			return err
		}
		r.Replacements, err = l.cfg.Store.Replacements(l.Shard, r.Segment.First, r.Segment.Last)
		if err != nil {
			return err
		}
		if changed, err := segment.Rewrite(ctx, w, src, r.Edit); err != nil || changed > 0 {
			return err
		}
		return errUnchanged
	})
	if errors.Is(err, errUnchanged) {
		next()
		return nil
	} else if err != nil {
		return err
	}
	l.propose(entry.ManifestChange{Remove: []string{r.Segment.Name}, Add: []entry.Segment{info}, Marks: r.Marks()}, next)
	return nil
}
