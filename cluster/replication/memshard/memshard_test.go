package memshard_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/replication/memshard"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/probe/v1"
)

var start = time.Unix(1e9, 0)

// A counter counts its Passed events. Each word of their token schedules or sends one more. A Question returns the
// count of the grain "other", from a copy that may be a second old.
var counter = grains.Kind[*pb.Reply]{Name: "counter", Version: 1, Handlers: grains.Handlers[*pb.Reply]{
	grains.On(func(t *grains.Turn, s *pb.Reply, e *pb.Passed) error {
		s.Count++
		word, rest, _ := strings.Cut(e.Token, " ")
		if wait, err := time.ParseDuration(word); err == nil {
			t.After(wait, &pb.Passed{Token: rest})
		} else if word != "" {
			t.Send("counter/"+word, &pb.Passed{Token: rest})
		}
		return nil
	}),
	grains.OnRead(
		func(string, *pb.Question) []grains.Lookup {
			return []grains.Lookup{{Grain: other, MaxAge: time.Second}}
		},
		func(r *grains.Reader, _ *pb.Reply, _ *pb.Question) (*pb.Reply, error) {
			return &pb.Reply{Count: grains.Other[*pb.Reply](r, other).State.GetCount()}, nil
		},
		func(*grains.Turn, *pb.Reply, *pb.Question, *pb.Reply) error { return nil }).ReplyWithValue(),
}}

var other = grains.Ref{Kind: "counter", Key: "other"}

func open(t *testing.T) (*memshard.Shard, shardcall.Grains) {
	catalog, err := grains.NewCatalog(counter.MustDefine())
	check(t, err)
	s, err := memshard.Open(memshard.Config{Catalog: catalog, Start: start, MaxBytes: 4 << 10})
	check(t, err)
	t.Cleanup(func() { check(t, s.Close()) })
	return s, shardcall.Grains{Caller: shardcall.Caller{Router: s, Clock: &s.Clock}, Catalog: catalog}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAdvanceStopsAtEachReminder(t *testing.T) {
	s, g := open(t)
	check(t, g.Ask(t.Context(), "counter/a", &pb.Passed{Token: "b 0s other 1h 0s 24h"}, nil))
	for _, want := range []struct {
		after time.Duration
		count uint64
	}{{0, 1}, {time.Hour, 3}, {25 * time.Hour, 4}, {1000 * time.Hour, 4}} {
		state := &pb.Reply{}
		check(t, g.Get(t.Context(), other.String(), state))
		if after := s.Now().Sub(start); after != want.after || state.Count != want.count {
			t.Errorf("got the count %d after %v, want %+v", state.Count, after, want)
		}
		check(t, s.Advance(start.Add(1000*time.Hour)))
	}
}

func TestWaitAgesCopiesButNotTheJournal(t *testing.T) {
	s, g := open(t)
	ask := func() uint64 {
		reply := &pb.Reply{}
		check(t, g.Ask(t.Context(), "counter/a", &pb.Question{}, reply))
		return reply.Count
	}
	ask()
	check(t, g.Ask(t.Context(), other.String(), &pb.Passed{}, nil))
	cached := ask()
	s.Clock.Wait(t.Context(), nil, time.Second)
	if fresh := ask(); cached != 0 || fresh != 1 || !s.Now().Equal(start) {
		t.Errorf("got the counts %d and %d at %v", cached, fresh, s.Now())
	}
}

func TestFullJournalStopsTheShard(t *testing.T) {
	s, g := open(t)
	err := g.Ask(t.Context(), "counter/a", &pb.Passed{Token: strings.Repeat("0s ", 200)}, nil)
	if err == nil || !errors.Is(s.Err(), memshard.ErrFull) {
		t.Errorf("got %v and %v", err, s.Err())
	}
}
