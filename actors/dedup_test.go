package actors_test

import (
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// fingerprinted is a cart that compares commands in lower case.
func fingerprinted() grains.Kind[*probev1.Reply] {
	kind := cart(1)
	kind.Fingerprint = func(e proto.Message) uint64 {
		return xxhash.Sum64String(strings.ToLower(e.(*probev1.Passed).Token))
	}
	return kind
}

// wantAnswers publishes commands of the form "ID:COMMAND" in one batch.
func (r *rig) wantAnswers(want string, commands ...string) {
	r.t.Helper()
	b := &actors.Batch{}
	for _, c := range commands {
		id, text, _ := strings.Cut(c, ":")
		e := r.event("a", command(text))
		e.ID = id
		b.Events = append(b.Events, e)
	}
	r.step(b)
	var got []string
	for _, result := range b.Results {
		switch {
		case result.Outcome != actors.Folded || result.Seq == 0:
			got = append(got, "refused")
		case result.Duplicate:
			got = append(got, "retry")
		default:
			got = append(got, "new")
		}
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("%q: got %v, want %s", commands, got, want)
	}
}

// The id "old" has no fingerprint, like those that releases before 0.5.0 stored.
func TestOnlyIDsWithFingerprintsLastAMonth(t *testing.T) {
	r := newRig(t, cart(1), actors.Config{})
	r.wantAnswers("new refused", "old:add 1", "old:ADD 1")
	r.mustDropLog()
	r.restart(fingerprinted())
	r.wantAnswers("retry new retry refused", "old:add 1", "x:add 1", "x:ADD 1", "x:add 2")
	r.w.now += (31 * 24 * time.Hour).Microseconds()
	r.wantAnswers("new retry", "old:add 1", "x:ADD 1")
	r.must(r.shard.Close())
	r.mustDropLog()
	r.restart(fingerprinted())
	r.wantAnswers("retry refused", "x:ADD 1", "x:add 2")
	r.w.now += (2 * 24 * time.Hour).Microseconds()
	r.wantAnswers("new retry", "x:add 1", "old:add 1")
}

func TestForgottenIDIsNewOnce(t *testing.T) {
	for _, kind := range []grains.Kind[*probev1.Reply]{cart(1), fingerprinted()} {
		r := newRig(t, kind, actors.Config{})
		r.wantAnswers("new new new retry new", "x:add 1", "f:forget x", "x:add 2", "x:add 2", "y:add 1")
		for _, between := range []func(){func() {}, r.mustDropLog, func() { r.restart(kind) }} {
			r.mustDropLog()
			r.wantAnswers("retry retry new", "f:forget x", "x:add 2", ":forget x")
			between()
			r.wantAnswers("new retry", "x:add 2", "y:add 1")
		}
	}
}
