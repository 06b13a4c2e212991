package grains

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
)

// Limits on what one query reads from other grains. A query that exceeds one fails.
const (
	// MaxReadGrains is the number of keys over all calls of [Read].
	MaxReadGrains = 1024
	// MaxReadRounds is the number of calls of [Read] and [StartRead] with at least one key.
	MaxReadRounds = 8
	// MaxReadBytes is the total encoded size of the states.
	MaxReadBytes = 32 << 20
)

// readWindow bounds the reads in flight per call, and so the states fetched beyond MaxReadBytes.
const readWindow = 32

// Read returns copies of the states of other grains of one kind, in the order of keys. It reads them in parallel,
// wherever they are in the cluster. A grain without events has the empty state. In a [Handler.ReadOnly] query the
// copies are shared.
//
// Each read is linearizable unless the request allows stale reads, but the states are not one snapshot: a send may
// show in its sender and not in its target, or the reverse. A query of the past reads every grain at the journal time
// [View.Now]; at seq 0 all are empty.
//
// Any error fails the query, even if the handler ignores it, so a reply never rests on a partial read.
func Read[S proto.Message](v *View, kind string, keys ...string) ([]S, error) {
	return StartRead[S](v, kind, keys...)()
}

// StartRead begins a [Read] and returns a function that waits for its result. Reads that do not depend on each other
// can so share one round trip. A read that is never awaited counts towards the limits, but its shard's errors are lost.
func StartRead[S proto.Message](v *View, kind string, keys ...string) (wait func() ([]S, error)) {
	if len(keys) == 0 {
		return func() ([]S, error) { return nil, nil }
	}
	r := &v.reads
	if r.err == nil {
		r.err = r.admit(kind, keys)
	}
	keys = slices.Clone(keys)
	states, pending := make([]S, 0, len(keys)), make([]PendingRead, 0, len(keys))
	fillWindow := func() {
		for r.err == nil && len(pending) < min(len(keys), len(states)+readWindow) {
			pending = append(pending, (*r.source)(Ref{kind, keys[len(pending)]}))
		}
	}
	fillWindow()
	return func() ([]S, error) {
		for r.err == nil && len(states) < len(keys) {
			var state S
			state, r.err = awaitState[S](r, kind, pending[len(states)])
			states = append(states, state)
			fillWindow()
		}
		if r.err != nil {
			return nil, r.err
		}
		return states, nil
	}
}

// A Source starts to read a grain for [Read]. The runtime and the test kit provide it.
type Source func(Ref) PendingRead

// A PendingRead waits for a copy of a state and its encoded size. A nil state stands for the empty one.
type PendingRead func() (state proto.Message, size int, err error)

// WithSource returns a view for one run of a query that reads other grains from source.
func (v View) WithSource(source Source) *View {
	v.reads = reads{source: &source}
	return &v
}

// reads tracks one query's use of its limits.
type reads struct {
	source                *Source // a pointer keeps View comparable
	grains, rounds, bytes int
	err                   error
}

func (r *reads) admit(kind string, keys []string) error {
	r.rounds++
	r.grains += len(keys)
	switch {
	case r.source == nil:
		return errors.New("the view cannot read other grains; create it with View.WithSource")
	case r.rounds > MaxReadRounds:
		return fmt.Errorf("more than %d calls of grains.Read; pass several keys to one call", MaxReadRounds)
	case r.grains > MaxReadGrains:
		return fmt.Errorf("reading %d grains; at most %d are allowed", r.grains, MaxReadGrains)
	}
	for _, key := range keys {
		if err := CheckKey(key); err != nil {
			return fmt.Errorf("reading kind %q: %w", clip(kind), err)
		}
	}
	return nil
}

func awaitState[S proto.Message](r *reads, kind string, wait PendingRead) (typed S, _ error) {
	state, size, err := wait()
	if err != nil {
		return typed, err
	}
	if r.bytes += size; r.bytes > MaxReadBytes {
		return typed, fmt.Errorf("the states read exceed %d MiB; read fewer grains", MaxReadBytes>>20)
	}
	if state == nil {
		state = typed.ProtoReflect().Type().New().Interface()
	}
	typed, ok := state.(S)
	if !ok {
		return typed, fmt.Errorf("the state of kind %q is %T, not %T", kind, state, typed)
	}
	return typed, nil
}
