package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
)

// copyState is what a node knows about its access to a segment.
type copyState uint8

const (
	unknown     copyState = iota
	held                  // in the data directory, or seen in the shared archive
	suspected             // a reader found the local copy corrupt
	missing               // or corrupt
	unavailable           // the shared archive does not respond
)

func (a *Archiver) copyOf(name string) copyState {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.copies[name]
}

func (a *Archiver) setCopy(name string, state copyState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.copies[name] = state; state == held || state == unknown {
		delete(a.lost, name)
	}
}

func (a *Archiver) suspect(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.copies[name] == held {
		a.copies[name] = suspected
	}
}

// repairer gives the local replicas their segments, and truncates their logs behind them.
type repairer struct {
	*Archiver
	surveyedAt, scrubbedAt int64
	recheckedAt            int64
	scrubbed               uint64
	waitingSince           map[uint64]int64 // for followers, by shard
}

func (r *repairer) step(ctx context.Context) (busy bool) {
	all := r.segments()
	r.attempt(ctx, "list segments", func() error { return r.survey(ctx, all) })
	r.scrub(all)
	r.attempt(ctx, "restore a segment", func() (err error) {
		start := r.now()
		for _, s := range all {
			state := r.copyOf(s.Name)
			if state != suspected && state != missing || r.isLost(s) {
				continue
			}
			failed := r.repair(ctx, segment.Info(s), state)
			// ConfirmLost would seal the refused copy again from the log.
			refused := r.cfg.Store.Low() && errors.Is(failed, persistence.ErrNoRoom)
			// After one inconclusive check, others would most likely fail for the same reason.
			if failed != nil && !refused && err == nil && r.copyOf(s.Name) == missing && r.ConfirmLost(ctx, s) == nil {
				continue
			}
			if err = cmp.Or(err, failed); failed == nil && r.elapsed(start, Interval) {
				busy = true // truncation must not wait for a long transfer
				break
			}
		}
		return err
	})
	r.recheckLost(ctx, all)
	r.reportLost()
	r.truncate()
	return busy || r.compacting() != 0
}

// survey looks for the segments that are new to this node, and periodically for all.
func (r *repairer) survey(ctx context.Context, all []entry.Segment) (err error) {
	again := r.elapsed(r.surveyedAt, r.cfg.CollectInterval)
	dirs := map[string][]entry.Segment{}
	for _, s := range all {
		if state := r.copyOf(s.Name); state == unknown || state == unavailable || again && state == held {
			dirs[path.Dir(s.Name)] = append(dirs[path.Dir(s.Name)], s)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		var objects []archive.Object
		failed := err // one timeout of the shared archive is enough
		if failed == nil || layout.IsLocal(dir) {
			objects, failed = r.tiers.List(ctx, dir+"/")
		}
		sizes := map[string]int64{}
		for _, o := range objects {
			sizes[o.Name] = o.Size
		}
		for _, s := range dirs[dir] {
			switch {
			case failed != nil && !layout.IsLocal(s.Name) && r.cfg.Shared != nil:
				r.setCopy(s.Name, unavailable)
			case sizes[s.Name] != s.Size:
				r.setCopy(s.Name, missing)
			case r.copyOf(s.Name) != suspected:
				r.setCopy(s.Name, held)
			}
		}
		err = cmp.Or(err, failed)
	}
	if again {
		r.surveyedAt = r.now()
		listed := r.listed()
		r.mu.Lock()
		maps.DeleteFunc(r.copies, func(name string, _ copyState) bool { return !listed[name] })
		r.mu.Unlock()
	}
	return err
}

// scrub has the local segments verified in turn. It starts anywhere, so that restarts do not favor some.
func (r *repairer) scrub(all []entry.Segment) {
	if r.scrubbedAt == 0 || len(all) == 0 {
		r.scrubbedAt, r.scrubbed = r.now(), r.cfg.Random()
	} else if r.elapsed(r.scrubbedAt, r.cfg.ScrubInterval/time.Duration(len(all))) {
		r.scrubbedAt, r.scrubbed = r.now(), r.scrubbed+1
		if name := all[r.scrubbed%uint64(len(all))].Name; layout.IsLocal(name) {
			r.suspect(name)
		}
	}
}

// repair verifies a segment, which an operator may have put back, and otherwise copies it from any member.
func (r *repairer) repair(ctx context.Context, info segment.Info, state copyState) error {
	if state == suspected {
		if err := r.cfg.Admit(ctx, false, int(info.Size)); err != nil {
			return err
		}
	}
	damage := segment.Verify(ctx, r.tiers, info)
	if damage == nil {
		r.setCopy(info.Name, held)
		return nil
	}
	if !layout.IsLocal(info.Name) {
		if errors.Is(damage, entry.ErrCorrupt) {
			r.setCopy(info.Name, missing)
		}
		return damage
	}
	if r.setCopy(info.Name, missing); state == suspected {
		r.cfg.Logger.Error("local segment is corrupt or missing; looking for a copy on other nodes", "error", damage)
	}
	cause := errors.New("no other node has a copy")
	for _, node := range r.peers() {
		err := r.fetch(ctx, node, info)
		if err == nil {
			return nil
		}
		if errors.Is(err, entry.ErrCorrupt) {
			_, _ = r.cfg.Call(ctx, node, holdRequest(info)) // makes the peer verify its copy
		}
		if !errors.Is(err, errNotOnPeer) {
			cause = fmt.Errorf("copying it from node %d: %w", node, err)
		}
	}
	return fmt.Errorf("%w; %w", damage, cause)
}
