package ingest

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
)

// origin says where ordered events come from.
type origin uint8

const (
	// fromCall is a batch with wait_all, which gets plain waves.
	fromCall origin = iota
	// fromHistory has events of the past, which are never stopped and do not look ahead.
	fromHistory
	// fromFeed has live events of mixed types.
	fromFeed
)

// schedule hands out the [waves] of some steps. It works on one segment of them at a time, to bound its memory.
type schedule struct {
	// Batch is any of the steps' batches, which share their app.
	*Batch
	origin origin
	// rest follows the segment. repeats have the owner and the id of an earlier step.
	segment, rest, repeats []*step
	// waves cover the start of the segment.
	waves   []wave
	options waveOptions
	// checked says that no event of the segment was stored before. attaching says that the waves have prefetches.
	checked, attaching bool
	// begun says that one of the waves has run. fenced says that they are plain because the app has just changed.
	begun, fenced bool
	// running is the last wave, and stored has the steps that were found in the journal since the one before.
	running, stored []*step

	hidden map[string][]hiddenSamples
	// reached has the position of the last new event of each key in hidden.
	reached   map[string]int
	late      *lateReplay
	predictor predictor

	// bypassed has the keys whose limits do not hold the events. See [entitykind.Bypass].
	bypassed    []string
	renewBypass time.Time
}

func newSchedule(steps []*step, from origin) *schedule {
	s := &schedule{Batch: steps[0].batch, origin: from, hidden: map[string][]hiddenSamples{},
		reached: map[string]int{}}
	seen := make(map[eventID]bool, len(steps))
	for _, e := range steps {
		id := idOf(*e.event())
		repeated := id.id != "" && seen[id]
		switch {
		case repeated && e.done:
		case repeated: // in the wave of its original, a conflict would leave holds at its entities
			s.repeats = append(s.repeats, e)
		case e.done:
			s.stored = append(s.stored, e)
		default:
			s.rest = append(s.rest, e)
		}
		seen[id] = true
	}
	return s
}

func (s *schedule) more() bool { return len(s.segment)+len(s.rest)+len(s.repeats) > 0 }

// next returns a wave. The entities must have all earlier ones.
func (s *schedule) next(ctx context.Context) (_ []*step, err error) {
	for _, e := range s.running {
		e.release()
	}
	s.running = nil
	err = s.hideStored(ctx)
	for err == nil && s.running == nil {
		s.running, err = s.tryNext(ctx)
	}
	for _, e := range s.running {
		e.done = true
	}
	s.segment = slices.DeleteFunc(s.segment, (*step).isDone)
	if len(s.stored) > 0 {
		s.rest = slices.DeleteFunc(s.rest, (*step).isDone)
	}
	return s.running, err
}

// tryNext returns nil if it has fallen back to a slower way, as for a suspended grain.
func (s *schedule) tryNext(ctx context.Context) (steps []*step, err error) {
	if len(s.segment)+len(s.rest) == 0 {
		steps, s.repeats = s.repeats, nil
		return steps, nil
	}
	if s.origin == fromHistory {
		ctx = shardcall.WithDeadline(ctx, s.service.Grains.Clock.Now().Add(grains.MaxLookupTimeout))
	}
	if len(s.segment) == 0 {
		err = s.startSegment(ctx)
		if err != nil {
			return nil, err
		}
	}
	if s.fenced && !s.attaching && !s.isFenced() {
		s.waves = nil
		s.chooseOptions()
	}
	steps, err = s.prepareWave(ctx)
	switch {
	case s.isOutage(ctx, err), err == nil && len(s.stored) == 0:
		return steps, err
	case s.origin == fromFeed && s.begun && s.attaching: // only a repetition hides the waves that have run
		return nil, cmp.Or(err, error(answer.Outcome(actors.Unavailable, "another delivery is storing the same events")))
	case err == nil:
		return steps, nil
	case s.options.predicted:
		s.options.predicted = false
	default:
		s.options.prefetch, s.options.forced, s.checked = false, nil, true
	}
	s.waves = nil
	return nil, nil
}

// isOutage reports whether a feed should repeat its run after an error.
func (s *schedule) isOutage(ctx context.Context, err error) bool {
	return err != nil && s.origin == fromFeed && (ctx.Err() != nil || answer.Of(err).RetryAfter > 0)
}

func (s *schedule) startSegment(ctx context.Context) error {
	n := len(s.rest)
	if s.origin != fromCall {
		n = min(n, registry.MaxEvents)
	}
	s.segment, s.rest = s.rest[:n:n], s.rest[n:]
	for _, e := range s.segment {
		e.findAccesses()
	}
	s.checked = s.origin != fromFeed
	s.options = waveOptions{history: s.origin == fromHistory, forced: map[string]bool{}}
	for key := range s.hidden {
		s.options.forced[key] = true
	}
	err := s.addLabels(ctx)
	if err == nil && s.origin == fromFeed {
		s.findLateKeys(ctx)
		s.findLimits()
	}
	s.chooseOptions()
	return err
}

func (s *schedule) chooseOptions() {
	s.fenced = s.isFenced()
	s.options.prefetch = !s.fenced && s.mayPrefetch()
	s.options.predicted = s.origin == fromFeed && s.options.prefetch && s.isWorthPredicting(s.segment)
}

// isFenced reports whether an owner may still use another version of the app.
func (s *schedule) isFenced() bool {
	state := s.loaded.State
	replaced := s.loaded.Active.Number > 1 || state.Deletions > 0
	return replaced && s.service.Apps.Now().UnixMicro()-state.Revised < app.Fence.Microseconds()
}

// mayPrefetch requires history to be in time order.
func (s *schedule) mayPrefetch() bool {
	switch {
	case s.origin == fromCall:
		return false
	case s.origin == fromFeed:
		return !slices.ContainsFunc(s.segment, (*step).readsPending)
	case s.routed.ReachesOtherKeys(), s.loaded.Pending != nil:
		return false
	}
	byTime := func(a, b *step) int { return cmp.Compare(a.time(), b.time()) }
	return s.segment[0].time() != 0 && slices.IsSortedFunc(s.segment, byTime)
}

// readsPending reports whether its decision also reads features of a pending version, which no prefetch has.
func (s *step) readsPending() bool {
	e := s.batch.loaded.Anticipated(s.batch.routed.Name)
	return e != nil && len(e.Unread) > 0
}

// prepareWave returns the next wave with its features, or else the steps that turn out to be stored.
func (s *schedule) prepareWave(ctx context.Context) (_ []*step, err error) {
	if s.options.prefetch {
		err = s.keepBypass(ctx)
		if err != nil {
			return nil, err
		}
	}
	var counted []*step // their samples were added to copies of states
	if len(s.waves) == 0 {
		s.begun = false
		counted, err = s.planWaves(ctx)
		if err != nil {
			return nil, err
		}
	}
	w := s.waves[0]
	err = s.prefetch(ctx, w.spans)
	if err != nil {
		return nil, err
	}
	counted = append(counted, stepsOf(w.spans)...)
	if !s.checked && (len(counted) > 0 || len(w.steps) < len(s.segment)) {
		counted = s.segment
	}
	// An earlier attempt may still be committing. An id that is unknown after the prefetch was in no state during it.
	s.stored, err = s.findKnown(ctx, counted)
	if err != nil || len(s.stored) > 0 {
		s.waves = nil
		return s.stored, err
	}
	s.waves, s.checked, s.begun = s.waves[1:], true, true
	s.noteReached(w.steps)
	for _, e := range w.steps {
		if s.attaching && e.batch.routed.Decider != nil {
			e.attach()
		}
	}
	return w.steps, nil
}

// planWaves covers as much of the segment as it can. It returns the steps that it has predicted.
func (s *schedule) planWaves(ctx context.Context) (predicted []*step, err error) {
	steps, options := independentStart(s.segment, s.options.predicted), s.options
	for a := range accessesOf(steps) {
		a.values = nil
	}
	options.predicted = options.predicted && (len(steps) == len(s.segment) || s.isWorthPredicting(steps))
	if options.predicted {
		s.attaching = true
		s.waves, err = s.predictWaves(ctx, steps, options)
		return steps, err
	}
	s.waves = inWaves(steps, options)
	s.attaching = slices.ContainsFunc(s.waves, func(w wave) bool { return len(w.spans) > 0 })
	if s.attaching && len(s.waves) > 1 && len(options.forced) == 0 {
		options.prefetch = false
		if plain := inWaves(steps, options); len(plain) <= len(s.waves) {
			s.waves, s.attaching = plain, false
		}
	}
	return nil, nil
}

// independentStart returns the first steps, among which waves can order all reads and writes. With untilMark, none of
// them uses a key after a mark.
func independentStart(steps []*step, untilMark bool) []*step {
	var read, anywhere bool
	marked := map[string]bool{}
	for i, e := range steps {
		reads := slices.ContainsFunc(e.accesses, func(a *access) bool { return a.reads })
		followsMark := slices.ContainsFunc(e.accesses, func(a *access) bool { return a.target != nil && marked[a.key] })
		if reads && anywhere || read && e.anywhere || followsMark {
			return steps[:i]
		}
		read, anywhere = read || reads, anywhere || e.anywhere
		for _, a := range e.accesses {
			if untilMark && a.write == writesMark {
				marked[a.key] = true
			}
		}
	}
	return steps
}

func stepsOf(spans []*span) (steps []*step) {
	for _, s := range spans {
		for _, a := range s.accesses {
			steps = append(steps, a.step)
		}
	}
	slices.SortFunc(steps, byPosition)
	return slices.Compact(steps)
}
