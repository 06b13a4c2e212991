package lookup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

func callOf(key string, id uint64, request string) grains.Lookup {
	l := of(key, 0)
	l.Call = &grains.Call{ID: id, Request: func(time.Time) []byte {
		if request == "" {
			return nil
		}
		return []byte(request)
	}}
	return l
}

func (r *rig) takeOldest() sentRead {
	read := r.reads[0]
	r.reads = r.reads[1:]
	return read
}

// serve answers up to limit calls of the oldest parcel with their requests in upper case, and returns all its requests.
func (r *rig) serve(limit int) string {
	read := r.takeOldest()
	var requests []string
	for data := read.Call.Request; len(data) > 0; limit-- {
		from := actors.Caller{Shard: uint64(data[0]), Term: uint64(data[1])}
		if from != r.Caller() {
			r.t.Errorf("the call is from %+v", from)
		}
		data = data[2:]
		var field []byte
		for range 3 {
			var n int
			field, n = protowire.ConsumeBytes(data)
			data = data[n:]
		}
		requests = append(requests, string(field))
		if limit > 0 {
			read.Call.Response = protowire.AppendString(read.Call.Response, "\x01"+strings.ToUpper(string(field)))
		}
	}
	read.Done(read.Read)
	r.advance(0)
	return strings.Join(requests, " ")
}

func (r *rig) failOldest(outcome actors.Outcome) {
	read := r.takeOldest()
	read.Failed = outcome
	read.Done(read.Read)
	r.advance(0)
}

func TestCallsShareAParcelInOrder(t *testing.T) {
	r := newRig(t)
	r.ask("a", callOf("x", 1, "one"))
	r.admit("b", batch(r.event("b", callOf("x", 2, "two")), r.event("c", callOf("x", 3, "three"))))
	r.ask("d", callOf("y", 4, "four"))
	r.want("", 1)
	r.serve(9)
	r.want("a x#1=ONE", 1)
	if got := r.serve(2); got != "two three four" {
		t.Errorf("the second parcel has %q", got)
	}
	r.want("b x#2=TWO x#3=THREE", 1)
	if got := r.serve(9); got != "four" {
		t.Errorf("after a response that ended early, the parcel has %q", got)
	}
	r.want("d y#4=FOUR", 0)
}

func TestCallIsNotMade(t *testing.T) {
	r := newRig(t)
	repeated := r.event("a", callOf("x", 1, "one"))
	repeated.ID = "known"
	r.admit("duplicate", batch(repeated))
	r.want("duplicate", 0)

	r.ask("without a request", callOf("x", 1, ""))
	r.answer("x", 7)
	r.want("without a request x=7", 0)

	r = newRig(t)
	r.active = 1
	r.ask("before the upgrade", callOf("x", 1, "one"))
	r.answer("x", 7)
	r.answer("v1", 1)
	r.want("before the upgrade v1=1 x=7", 0)
}

func TestCallsDuringAnOutage(t *testing.T) {
	r := newRig(t)
	r.ask("a", callOf("x", 1, "one"))
	r.serve(1)
	r.ask("b", callOf("x", 2, "two"))
	r.advance(grains.DefaultLookupTimeout)
	r.want("a x#1=ONE, b x#2=ONE?", 1)
	r.ask("c", callOf("y", 3, "three")) // it does not wait again
	r.want("c y#3=?", 1)

	r.failOldest(actors.NoLeader)
	r.advance(maxBackoff)
	if got := r.serve(9); got != "" {
		t.Errorf("calls whose turns have run are sent again: %q", got)
	}
	r.ask("d", callOf("y", 4, "four"))
	r.serve(1)
	r.want("d y#4=FOUR", 0)
}

func TestCallsFollowASplit(t *testing.T) {
	r := newRig(t)
	var events []actors.Event
	for i := range 8 {
		events = append(events, r.event("a", callOf(fmt.Sprint("x", i), 1, fmt.Sprint("x", i))))
	}
	r.admit("a", batch(events...))
	r.table = routing.NewTable(2)
	r.failOldest(actors.Moved)
	r.advance(maxBackoff)
	r.want("", 2)
	for range 2 {
		shard := r.reads[0].shard
		for _, key := range strings.Fields(r.serve(9)) {
			if r.table.Shard("", "k", key) != shard {
				t.Errorf("%s went to shard %d", key, shard)
			}
		}
	}
	if len(r.stepped) != 1 || strings.Count(r.stepped[0], "=X") != 8 {
		t.Errorf("stepped %q", r.stepped)
	}
}

func TestSlowRecordServesTheNextAttempt(t *testing.T) {
	r := newRig(t)
	recordAt := func(seq uint64) grains.Lookup {
		l := of("x", time.Minute)
		l.Seq, l.Timeout = seq, 10*ms
		return l
	}
	r.ask("a", recordAt(5), recordAt(6), recordAt(7))
	r.advance(10 * ms)
	r.want("a x#5=? x#6=? x#7=?", 3)
	read := r.takeOldest()
	read.History.Records = []actors.HistoryRecord{{Record: entry.Record{Type: entry.Input, Payload: []byte("five")}}}
	read.Done(read.Read)
	r.failOldest(actors.Expired)
	r.failOldest(actors.ArchiveUnavailable)

	r.ask("b", recordAt(5), recordAt(6))
	r.want("b x#5=five x#6=", 0)
	r.ask("c", recordAt(7))
	r.failOldest(actors.ArchiveUnavailable)
	r.want("c x#7=?", 0) // an outage must not pass for an expired record
}

func TestFrequentCallsShareACopy(t *testing.T) {
	r, l := newRig(t), callOf("x", 1, "one")
	l.MaxAge = time.Second
	for range callsPerCopy {
		r.ask("a", l)
		r.serve(1)
		r.want("a x#1=ONE", 0)
	}
	r.ask("b", l)
	r.answer("x", 7)
	r.ask("c", l)
	r.want("b x=7, c x=7", 0)

	r.advance(l.MaxAge)
	r.ask("d", l)
	r.serve(1)
	r.want("d x#1=ONE", 0)
}

// The second input usually gets the memory of the first.
func TestLateResponseReachesNoOtherInput(t *testing.T) {
	r, impatient := newRig(t), callOf("x", 1, "one")
	impatient.Timeout = 10 * ms
	r.ask("a", impatient)
	r.advance(10 * ms)
	r.ask("b", callOf("y", 2, "two"))
	r.serve(1)
	r.want("a x#1=?", 1)
	r.serve(1)
	r.want("b y#2=TWO", 0)
}

func TestAbandonedTurnKeepsItsCopies(t *testing.T) {
	r, x := newRig(t), of("x", time.Minute)
	r.ask("a", x)
	r.answer("x", 7)
	hung := r.queue.Admit(epoch, batch(r.event("b", x)), r).(*actors.Prepared)
	r.queue.Clear()
	r.ask("c", x)
	if hung.Reads.Copies[x.Grain].Seq != 7 {
		t.Errorf("the turn's copies became %v", hung.Reads.Copies)
	}
}
