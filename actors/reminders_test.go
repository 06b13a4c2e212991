package actors_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// setReminders lets books set reminders, in as many turns as there are words.
func (w *world) setReminders(keys int, words ...string) {
	for i, line := range words {
		w.publish(&actors.Batch{Events: []actors.Event{w.event(fmt.Sprintf("k%d", i%keys), line, "")}})
		w.shards[0].idle()
	}
	w.shards[0].commit(len(w.shards[0].proposed))
	w.shards[0].idle()
	w.shards[0].commit(len(w.shards[0].proposed))
}

// TestReminderOfWhatIsGone: a reminder whose kind, or whose event, this binary does not have is a dead letter, once.
func TestReminderOfWhatIsGone(t *testing.T) {
	bare, err := grains.NewCatalog(grains.Kind[*wrapperspb.Int64Value]{Name: "deaf", Version: 1,
		Handlers: grains.Handlers[*wrapperspb.Int64Value]{grains.On(deaf)}}.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	other, err := grains.NewCatalog(grains.Kind[*wrapperspb.StringValue]{Name: "book", Version: 1, Handlers: grains.Handlers[*wrapperspb.StringValue]{
		grains.On(func(*grains.Turn, *wrapperspb.StringValue, *wrapperspb.BoolValue) error { return nil })}}.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		catalog *grains.Catalog
		why     string
	}{
		{bare, `unknown kind "book"`},
		{other, `kind "book" has no handler for event "google.protobuf.StringValue"`},
	} {
		w := newWorld(t, 1, 1<<20, 1000)
		r := w.shards[0]
		r.lead()
		w.setReminders(1, "every:1000:+x")
		r.checkpoint(t) // otherwise the grain needs the missing event, and is suspended
		w.catalog = test.catalog
		r.crash(0)
		r.lead()
		w.now += 1_000_000
		for range 3 {
			r.step(actors.Tick{})
			r.idle()
			r.commit(len(r.proposed))
		}
		records := r.model.grains["book/k0"]
		if r.failed != nil || len(records) != 2 {
			t.Fatalf("%d records, %v", len(records), r.failed)
		}
		if rec := records[1]; rec.typ != entry.DeadLetter || rec.reason != test.why {
			t.Errorf("%v: %s", rec.typ, rec.reason)
		}
		if n := r.model.fired[fmt.Sprintf("book/k0 %d", bookTimer("1.0"))]; n != 1 {
			t.Errorf("it fired %d times", n)
		}
		w.close()
	}
}

// TestReminderIsHeldBack: a reminder whose grain cannot be loaded stays pending, and keeps no other from firing.
func TestReminderIsHeldBack(t *testing.T) {
	w := newWorld(t, 1, 1<<20, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	w.setReminders(2, "+a in:10:+x", "+b in:20:+y")
	// the logic changes under the same version: what k0 did is not what it would do
	changed := func(t *grains.Turn, s, e *wrapperspb.StringValue) error {
		if t.Key() == "k0" && e.Value != "+x" {
			return nil
		}
		return bookTurn(1, t, s, e)
	}
	right := w.catalog
	var err error
	if w.catalog, err = grains.NewCatalog(grains.Kind[*wrapperspb.StringValue]{Name: "book", Version: 1,
		Handlers: grains.Handlers[*wrapperspb.StringValue]{grains.On(changed)}}.MustDefine()); err != nil {
		t.Fatal(err)
	}
	var told []string
	w.trace = func(format string, args ...any) {
		if line := fmt.Sprintf(format, args...); strings.Contains(line, "suspends") {
			told = append(told, line)
		}
	}
	r.crash(0)
	r.lead()
	w.now += 100_000
	for range 3 {
		r.step(actors.Tick{})
		r.idle()
		r.commit(len(r.proposed))
	}
	if len(told) != 1 || !strings.Contains(told[0], "book/k0") || !strings.Contains(told[0], "the handler changed") {
		t.Errorf("told: %q", told)
	}
	if a, b := r.model.seq("book/k0"), r.model.seq("book/k1"); a != 1 || b != 2 {
		t.Errorf("k0 has %d records, k1 has %d", a, b)
	}
	w.catalog = right
	r.crash(0)
	r.lead()
	w.settle()
	if a := r.model.seq("book/k0"); a != 2 {
		t.Errorf("with the right logic k0 has %d records", a)
	}
	w.checkReminders()
}

// TestManyRemindersAtOnce: when a great many are due, a step fires some of them, what is uncommitted stays bounded, and
// clients get their turns between.
func TestManyRemindersAtOnce(t *testing.T) {
	const turns, each = 40, 100
	w := newWorld(t, 1, 1<<20, 1000, 100)
	defer w.close()
	r := w.shards[0]
	r.lead()
	large := "!" + strings.Repeat("-", 1000) // no state to grow
	for range turns {
		var words []string
		for range each {
			words = append(words, "in:10:"+large)
		}
		w.setReminders(7, strings.Join(words, " "))
	}
	w.now += 1_000_000
	r.step(actors.Tick{})
	most, steps := 0, 0
	for rounds := 0; ; rounds++ {
		before := r.shard.Stats.Reminders
		r.idle()
		if n := r.shard.Stats.Reminders - before; n > 256 {
			t.Fatalf("%d fire in one step", n)
		} else if n > 0 {
			steps++
		}
		bytes := 0
		for _, e := range r.proposed {
			bytes += len(e.GetData())
		}
		most = max(most, bytes)
		if !r.again {
			if len(r.proposed) == 0 {
				break
			}
			r.commit(len(r.proposed))
		}
		if rounds > 1000 {
			t.Fatal("there is no end to it")
		}
	}
	if len(r.model.pending) != 0 || r.shard.Stats.Reminders != turns*each {
		t.Errorf("%d fired of %d, %d are pending", r.shard.Stats.Reminders, turns*each, len(r.model.pending))
	}
	if most < 512<<10 || most > 2<<20 || steps < turns*each/256 {
		t.Errorf("at most %d bytes were uncommitted, in %d steps", most, steps)
	}
	w.checkReminders()
}

func TestUnreadableRemindersDelayNoOthers(t *testing.T) {
	const turns, each = 7, 700
	w := newWorld(t, 1, 1, 1000)
	defer w.close()
	r := w.shards[0]
	r.lead()
	var entries []uint64
	for range turns {
		w.publish(&actors.Batch{Events: []actors.Event{w.event("corrupt", "+a"+strings.Repeat(" in:10:!", each), "")}})
		r.idle()
		r.commit(1)
		entries = append(entries, r.committed)
	}
	w.setReminders(1, "+a in:20:+x")
	r.checkpoint(t)
	r.forgetStates(t)
	r.crash(0)
	r.lead()
	var repairs []func()
	for _, index := range entries {
		repairs = append(repairs, r.flip(t, index))
	}
	reported := 0
	w.trace = func(format string, args ...any) {
		reported += strings.Count(fmt.Sprintf(format, args...), "holds reminder")
	}
	expectRecords := func(when string, want uint64) {
		t.Helper()
		w.now += 100_000
		r.step(actors.Tick{})
		for range 2 * turns * each / 256 {
			r.idle()
			r.commit(len(r.proposed))
		}
		if got := r.model.seq("book/k0"); r.failed != nil || got != want {
			t.Fatalf("%s: the intact grain has %d records, want %d; %v", when, got, want, r.failed)
		}
	}
	expectRecords("due after the unreadable ones", 2)
	w.setReminders(1, "+b in:20:+y")
	expectRecords("set later", 4)
	w.setReminders(1, "+c at:5:+z")
	expectRecords("due before the unreadable ones", 6)
	if reported == 0 || reported >= turns*each {
		t.Errorf("%d of %d unreadable reminders were reported, want a bounded number", reported, turns*each)
	}

	for _, repair := range repairs {
		repair()
	}
	r.crash(0)
	r.lead()
	w.settle()
	if got := r.model.seq("book/corrupt"); got != turns+turns*each {
		t.Errorf("after the repair the grain has %d records", got)
	}
	w.checkReminders()
}

// TestTooManyAreHeldBack: the reminders of a suspended grain stay pending, and the shard keeps taking events.
func TestTooManyAreHeldBack(t *testing.T) {
	const turns, each = 6, 700
	w := newWorld(t, 1, 1<<20, 1000, 100)
	defer w.close()
	r := w.shards[0]
	r.lead()
	for range turns {
		w.setReminders(1, "+a"+strings.Repeat(" in:10:!", each))
	}
	right := w.catalog
	var err error
	if w.catalog, err = grains.NewCatalog(grains.Kind[*wrapperspb.StringValue]{Name: "book", Version: 1,
		Handlers: grains.Handlers[*wrapperspb.StringValue]{grains.On(func(t *grains.Turn, s, e *wrapperspb.StringValue) error {
			if t.Key() == "k0" {
				return nil
			}
			return bookTurn(1, t, s, e)
		})}}.MustDefine()); err != nil {
		t.Fatal(err)
	}
	r.crash(0)
	r.lead()
	w.now += 100_000
	r.step(actors.Tick{})
	for range 100 {
		r.idle()
	}
	if r.failed != nil {
		t.Fatalf("the shard failed: %v", r.failed)
	}
	w.publish(&actors.Batch{Events: []actors.Event{w.event("k1", "+b", "")}})
	w.settle()
	if r.model.seq("book/k1") != 1 {
		t.Error("another grain takes no events")
	}
	w.catalog = right
	r.crash(0)
	r.lead()
	w.settle()
	if got := r.model.seq("book/k0"); got != turns+turns*each {
		t.Errorf("with the right logic k0 has %d records", got)
	}
	w.checkReminders()
}
