package lives_test

import (
	"context"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

const (
	stepTimeout = 10 * time.Minute // simulated
	hangTimeout = 5 * time.Minute  // real
	tolerance   = 1e-6
)

// divergence is the first difference between the node and the model. It ends a life, as a panic.
type divergence struct {
	step           int
	reader, detail string
}

// result is what a life has shown.
type result struct {
	// counts has the number of compared values by reader, and of the others by the reason for leaving them out.
	counts     map[string]int
	divergence *divergence
}

// run is a life in progress.
type run struct {
	server
	result
	ctx   context.Context
	model *model.Model
	carts model.Carts
	// draft is the file that the next edit changes.
	draft    model.App
	versions map[uint32]*model.App
	// Any version from settled to newest may be the active one.
	settled, newest uint32
	// punctual makes the newest events arrive on time. Otherwise all are days late.
	punctual bool
	imports  map[string][]*model.Record
}

// play runs a story on a new node.
func play(t *testing.T, story []step) result {
	r := &run{model: model.New(), draft: model.NewApp(), versions: map[uint32]*model.App{},
		imports: map[string][]*model.Record{}}
	r.counts = map[string]int{}
	watchdog := time.AfterFunc(hangTimeout, func() {
		debug.SetTraceback("all")
		panic(t.Name() + " hangs; a goroutine that waits for a sync.Mutex stops simulated time")
	})
	defer watchdog.Stop()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(model.Epoch))
		r.disk = vfs.NewCrashableMem()
		for i := 0; i < len(story) && r.divergence == nil; i++ {
			r.take(t.Context(), i, story[i])
		}
		err := r.stop(t.Context())
		if err != nil {
			t.Errorf("stopping the node: %v", err)
		}
	})
	if r.divergence == nil { // it needs no node, and is no line of the story
		r.take(t.Context(), len(story)-1, step{do: (*run).checkAppTest})
	}
	return r.result
}

func (r *run) take(ctx context.Context, index int, s step) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	r.ctx = ctx
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case divergence:
			cause.step = index
			r.divergence = &cause
		default:
			panic(cause)
		}
	}()
	if r.model.Editing {
		time.Sleep(s.delay)
	}
	time.Sleep(time.Millisecond)
	s.do(r)
}

func (r *run) apps() appv1.AppServiceClient { return appv1.NewAppServiceClient(r.conn) }

// app returns the newest version.
func (r *run) app() *model.App { return r.versions[r.newest] }

// version returns the one that has made a decision.
func (r *run) version(number uint32) *model.App {
	r.compare("version", fmt.Sprintf("whether version %d may be active", number), true,
		model.Exactly(r.settled <= number && number <= r.newest))
	return r.versions[number]
}

func diverge(reader, format string, args ...any) {
	panic(divergence{reader: reader, detail: fmt.Sprintf(format, args...)})
}

func succeed(err error) {
	if err != nil {
		diverge("call", "%v", err)
	}
}

func must[T any](value T, err error) T {
	succeed(err)
	return value
}

// await polls in simulated time.
func await(what string, done func() bool) {
	deadline := time.Now().Add(3 * time.Minute)
	for !done() {
		if time.Now().After(deadline) {
			diverge("wait", "%s does not end", what)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// compare ends the life unless a value is allowed.
func (r *run) compare(reader, what string, got any, allowed model.Allowed) {
	var wanted []any
	for want := range allowed {
		switch {
		case want == model.Unspecified{}:
			r.counts["left out as unspecified"]++
			return
		case equal(got, want):
			r.counts[reader]++
			return
		case !slices.Contains(wanted, want):
			wanted = append(wanted, want)
		}
	}
	diverge(reader, "%s is %v, but the model allows %v", what, got, wanted)
}

func (r *run) compareFeature(reader, what string, d model.Definition, key int, got model.Reading, want model.Allowed) {
	if r.model.Excuses(d, key, got) {
		r.counts["left out as inexact"]++
		return
	}
	if got.Incomplete || got.Approximate {
		what += " (marked as inexact)"
	}
	r.compare(reader, what, got.Value, want)
}

func equal(a, b any) bool {
	x, isNumber := a.(float64)
	y, isAlsoNumber := b.(float64)
	return a == b || isNumber && isAlsoNumber && math.Abs(x-y) < tolerance
}
