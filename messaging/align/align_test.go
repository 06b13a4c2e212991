package align

import (
	"fmt"
	"slices"
	"testing"
)

const (
	minute    = 60e6
	published = 100 * minute
)

func laneOf(name string, times ...int64) *Lane[string] {
	l := &Lane[string]{}
	for _, t := range times {
		l.Items = append(l.Items, Item[string]{Order: Order{Published: published}, Time: max(-1, t*minute),
			Value: fmt.Sprint(name, t)})
	}
	l.Schedule()
	return l
}

func open(since int64, l *Lane[string]) *Lane[string] {
	l.Open, l.OpenSince = true, since
	return l
}

func TestMerge(t *testing.T) {
	for name, c := range map[string]struct {
		a    *Lane[string]
		want string
	}{
		"empty":          {laneOf("a"), "[b20 b40 b60]"},
		"in order":       {laneOf("a", 10, 30, 70), "[a10 b20 a30 b40 b60 a70]"},
		"future":         {laneOf("a", 10, 999, 30, 50), "[a10 b20 a999 a30 b40 a50 b60]"},
		"future first":   {laneOf("a", 999, 30), "[b20 a999 a30 b40 b60]"},
		"a little ahead": {laneOf("a", 10, 65, 30, 31, 32, 33), "[a10 b20 a65? a30 a31 a32 a33 b40 b60]"},
		"several ahead":  {laneOf("a", 70, 90, 80, 1, 2, 3, 4, 99), "[a70? a90? a80? a1 a2 a3 a4 b20 b40 b60 a99]"},
		"two late":       {laneOf("a", 10, 50, 15, 16, 55), "[a10 b20 b40 a50 a15 a16 a55 b60]"},
		"two late runs":  {laneOf("a", 10, 50, 15, 16, 51, 17, 18, 55), "[a10 b20 b40 a50 a15 a16 a51 a17 a18 a55 b60]"},
		"three late":     {laneOf("a", 10, 50, 15, 16, 17, 55), "[a10 b20 b40 a50 a15 a16 a17 a55 b60]"},
		"many late": {laneOf("a", 7, 8, 9, 30, 50, 1, 2, 3, 4, 55),
			"[a7 a8 a9 b20 a30 b40 a50 a1 a2 a3 a4 a55 b60]"},
		"without events":      {laneOf("a", 30, -1, -1, -1, 50), "[b20 a30 a-1 a-1 a-1 b40 a50 b60]"},
		"past":                {laneOf("a", 30, 1, 50), "[b20 a30 a1 b40 a50 b60]"},
		"past last":           {laneOf("a", 10, 50, 1), "[a10 b20 b40 a50 a1 b60]"},
		"open and empty":      {open(0, laneOf("a")), "[]"},
		"open":                {open(0, laneOf("a", 10, 30, 35)), "[a10 b20 a30 a35]"},
		"open, future last":   {open(0, laneOf("a", 10, 30, 999)), "[a10 b20 a30]"},
		"open only afterward": {open(published+1, laneOf("a")), "[b20 b40 b60]"},
	} {
		var got []string
		for head := range Merge([]*Lane[string]{c.a, laneOf("b", 20, 40, 60)}) {
			if head.Guessed {
				got = append(got, head.Value+"?")
			} else {
				got = append(got, head.Value)
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestRunOfFutureTimesDelaysNothing(t *testing.T) {
	for _, future := range []int64{90, 999} {
		times := slices.Concat([]int64{1}, slices.Repeat([]int64{future}, 40))
		for i := range int64(50) {
			times = append(times, 2+i)
		}
		for _, item := range laneOf("a", times...).Items[1:] {
			if want := item.Time; item.Late || item.Due != want && (want != future*minute || item.Due != 2*minute) {
				t.Errorf("with a run at %d: got %+v", future, item)
			}
		}
	}
}

func TestSecondFutureTimeLeavesNoDoubtAboutTheFirst(t *testing.T) {
	times := []int64{1, 50, 2, 40}
	for i := range int64(20) {
		times = append(times, 3+i)
	}
	l := laneOf("a", times...)
	if first := l.Items[1]; first.Due != 2*minute || first.Doubted || l.Doubt != (Span{}) {
		t.Errorf("got %+v and the doubt %+v", first, l.Doubt)
	}
}

func TestLaneThatEndsInAGapIsInDoubt(t *testing.T) {
	if l := laneOf("a", 10, 65, 30); l.Doubt != (Span{30 * minute, 65 * minute}) {
		t.Errorf("got %+v", l.Doubt)
	}
	if l := laneOf("a", 10, 65, 30, 70); l.Doubt != (Span{}) {
		t.Errorf("got %+v for a lane that goes on", l.Doubt)
	}
}

func TestPromptEventIsNeverFromTheFuture(t *testing.T) {
	l := laneOf("a", 1, 100, 2, 3, 4, 5, 6)
	l.Items[1].Time--
	l.Schedule()
	if l.Items[1].Guessed || !l.Items[6].Late {
		t.Errorf("got %+v", l.Items)
	}
}

func TestPublishersReached(t *testing.T) {
	p := &Publishers{Silence: minute}
	add := func(publisher string, at int64, times ...int64) {
		for rank, time := range times {
			p.Add(publisher, Order{Published: at, Rank: uint64(rank)}, time)
		}
	}
	want := func(now, reached, others int64) {
		t.Helper()
		p.Update(now)
		if p.Reached() != reached || p.OthersReached("slow") != others {
			t.Errorf("got %d and %d, want %d and %d", p.Reached(), p.OthersReached("slow"), reached, others)
		}
	}
	add("slow", published, 10, 50*minute, 50*minute, 50*minute)
	want(published, 10, Idle)
	add("prompt", published+1, published-4, published-3, 7, published-2, published-1)
	want(published+1, 10, published-1)
	want(published+minute, published-1, published-1)
	want(published+minute+1, Idle, Idle)
}

func TestFloorIsNeverTooLate(t *testing.T) {
	const count, early = 3 * maxSteps, 2*maxSteps + 1000
	var f Floor
	for i := range int64(count) {
		if i == early {
			f.Add(Position{Index: uint64(i)}, early-100)
		} else {
			f.Add(Position{Index: uint64(i)}, i)
		}
	}
	for i := range int64(count) {
		want := i
		if i <= early {
			want = min(i, early-100)
		} else if i < early+8 {
			continue // it may share a step with the early one
		}
		if got, ok := f.From(Position{Index: uint64(i)}); !ok || got > want || got < want-8 {
			t.Fatalf("from %d: got %d, want %d or a little less", i, got, want)
		}
	}
	if _, ok := f.From(Position{Index: count}); ok || len(f.steps) > maxSteps {
		t.Errorf("got an event after the end, or %d steps", len(f.steps))
	}
}

func TestPollIsTrustedUpToAJump(t *testing.T) {
	const second, start = 1e6, published
	p := &Publishers{Silence: 30 * second}
	for rank, time := range []int64{0, 5, 10, 12, 3600, 3601, 3602, 19} {
		p.Add("", Order{Published: start + 120*minute, Rank: uint64(rank)}, start+time*second)
	}
	p.Update(start + 120*minute)
	if p.Reached() != start || p.Latest() != start+12*second {
		t.Errorf("got %d and %d", p.Reached()-start, p.Latest()-start)
	}
}
