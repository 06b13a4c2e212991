package membership

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(d time.Duration) time.Time { return begin.Add(d) }

func folder(n int) string { return fmt.Sprintf("%032x", n) }

// scene is a view and the steps that were taken on it.
func scene() *view {
	v := newView("self", begin)
	v.alive(begin, "self", "h:1", metadata{store: folder(0), epoch: 1}, true)
	return &v
}

func statuses(v *view) string {
	var all []string
	for _, m := range v.members() {
		if !m.Self {
			all = append(all, fmt.Sprintf("%s %s", m.Name, m.Status))
		}
	}
	return strings.Join(all, ", ")
}

func (v *view) want(t *testing.T, want string) {
	t.Helper()
	if got := statuses(v); got != want {
		t.Fatalf("the view is %q, not %q", got, want)
	}
}

// TestSuspicion: who does not answer for three beats is suspect, and is not when heard again.
func TestSuspicion(t *testing.T) {
	v := scene()
	v.alive(at(0), "b", "h:2", metadata{store: folder(1), epoch: 1}, true)
	for s := 1; s <= 3; s++ {
		if v.beat(at(time.Duration(s)*time.Second), time.Second) {
			t.Fatalf("missed after %d seconds", s)
		}
	}
	if got := v.quiet(at(3*time.Second), time.Second, 8); !slices.Equal(got, []call{{"b", "h:2"}}) {
		t.Fatalf("to be probed: %v", got)
	}
	if !v.beat(at(4*time.Second), time.Second) {
		t.Fatal("not missed after four seconds")
	}
	v.want(t, "b suspect")
	if since := v.lives["b"].Since; since != at(4*time.Second) {
		t.Fatalf("since %v", since)
	}
	if v.beat(at(5*time.Second), time.Second) {
		t.Fatal("missed twice")
	}
	if !v.heard(at(5*time.Second), "b") || v.heard(at(5*time.Second), "b") {
		t.Fatal("the first answer is news, the second is not")
	}
	v.want(t, "b alive")
}

// TestSlept: a process that did not run for a while suspects nobody for that.
func TestSlept(t *testing.T) {
	v := scene()
	v.alive(at(0), "b", "h:2", metadata{store: folder(1), epoch: 1}, true)
	v.beat(at(time.Second), time.Second)
	v.beat(at(time.Minute), time.Second) // it was stopped, say
	v.want(t, "b alive")
	for s := range 4 {
		v.beat(at(time.Minute+time.Duration(s)*time.Second), time.Second)
	}
	v.want(t, "b suspect")
}

// TestManyAreGivenTime: in a cluster too large to probe all in one beat, it takes as many beats more to be suspect.
func TestManyAreGivenTime(t *testing.T) {
	v := scene()
	for i := 1; i <= 2*probesABeat+1; i++ {
		v.alive(at(0), fmt.Sprintf("n%d", i), fmt.Sprintf("h:%d", i), metadata{store: folder(i), epoch: 1}, true)
	}
	for s := 1; s <= 9; s++ {
		if v.beat(at(time.Duration(s)*time.Second), time.Second) {
			t.Fatalf("missed after %d beats", s)
		}
	}
	if !v.beat(at(10*time.Second), time.Second) {
		t.Fatal("nobody missed after ten beats")
	}
	if n := len(v.quiet(at(10*time.Second), time.Second, probesABeat)); n != probesABeat {
		t.Fatalf("%d to be probed", n)
	}
}

// TestFormerLives: of the lives of a folder that are up the newest shows, whatever order they are heard of in; of those that
// are gone, only if none is up.
func TestFormerLives(t *testing.T) {
	life := func(v *view, epoch uint64) {
		v.alive(at(0), fmt.Sprint("b", epoch), "h:2", metadata{store: folder(1), epoch: epoch}, true)
	}
	v := scene()
	life(v, 1)
	life(v, 2)
	v.want(t, "b2 alive")
	v.gone(at(0), "b1")
	v.want(t, "b2 alive")
	v.beat(at(time.Second), time.Second)
	if _, kept := v.lives["b1"]; kept {
		t.Fatal("the former life is kept for ever")
	}
	v = scene()
	life(v, 2)
	life(v, 1)
	v.want(t, "b2 alive")
	v.gone(at(0), "b2") // a copy that was refused, and was started more often than the folder that it was copied from
	v.want(t, "b1 alive")
	if up, _ := v.up(); !up {
		t.Fatal("the one that is up does not count")
	}
	v.gone(at(0), "b1")
	v.want(t, "b2 dead")
	if up, _ := v.up(); up {
		t.Fatal("a former life counts")
	}
	if v.heard(at(time.Hour), "b2") {
		t.Fatal("an answer raised one that memberlist holds dead")
	}
	v.want(t, "b2 dead")
}

// TestLeft: who said that it goes has left when it is gone, and is not sought any more.
func TestLeft(t *testing.T) {
	v := scene()
	for i, leaving := range []bool{false, true} {
		v.alive(at(0), fmt.Sprint("b", i), fmt.Sprint("h:", i+2), metadata{store: folder(i + 1), epoch: 1}, true)
		v.alive(at(0), fmt.Sprint("b", i), fmt.Sprint("h:", i+2), metadata{store: folder(i + 1), epoch: 1, leaving: leaving}, false)
		v.gone(at(0), fmt.Sprint("b", i))
	}
	v.want(t, "b0 dead, b1 left")
	if got := v.missing(); !slices.Equal(got, []string{"h:2"}) {
		t.Fatalf("sought: %v", got)
	}
	if got := v.remembered(); !slices.Equal(got, []string{"h:2"}) {
		t.Fatalf("remembered: %v", got)
	}
	if s, changed := v.gone(at(0), "self"); s != 0 || changed {
		t.Fatal("this node is gone")
	}
}

// TestGoneAreKept: who is gone shows for a day, and of many the last ones.
func TestGoneAreKept(t *testing.T) {
	v := scene()
	for i := range maxGone + 10 {
		now := at(time.Duration(i) * time.Second)
		v.alive(now, fmt.Sprint("n", i), "h:2", metadata{store: folder(i + 1), epoch: 1}, true)
		v.gone(now, fmt.Sprint("n", i))
	}
	v.last = at(time.Hour)
	if !v.beat(at(time.Hour), time.Second) {
		t.Fatal("no change")
	}
	if n := len(v.members()); n != maxGone+1 {
		t.Fatalf("%d members", n)
	}
	if _, kept := v.lives["n9"]; kept || v.lives["n10"] == nil {
		t.Fatal("not the oldest ones went")
	}
	v.beat(at(keepGone-time.Minute), time.Second)
	if n := len(v.members()); n != maxGone+1 {
		t.Fatalf("%d members within the day", n)
	}
	v.beat(at(keepGone+time.Hour), time.Second)
	if n := len(v.members()); n != 1 {
		t.Fatalf("%d members after a day", n)
	}
}

// TestAddressesAreForgotten: an address where nobody was for a day is forgotten, unless this node is alone.
func TestAddressesAreForgotten(t *testing.T) {
	v := scene()
	v.remember([]string{"h:8", "no address", ":7", "h:9"})
	for h := range 72 {
		v.beat(at(time.Duration(h)*time.Hour), time.Second)
	}
	if got := v.remembered(); len(got) != 2 {
		t.Fatalf("a node that is alone has forgotten: %v", got)
	}
	now := at(72 * time.Hour)
	v.alive(now, "b", "h:9", metadata{store: folder(1), epoch: 1}, true)
	for range 30 {
		now = now.Add(time.Hour)
		v.heard(now, "b")
		v.beat(now, time.Second)
	}
	if got := v.remembered(); !slices.Equal(got, []string{"h:9"}) {
		t.Fatalf("remembered: %v", got)
	}
}

// TestAddressesAreBounded: of more members than addresses are remembered, the list stays as it is while all are up.
func TestAddressesAreBounded(t *testing.T) {
	v := scene()
	for i := range 2 * maxKnown {
		v.alive(begin, fmt.Sprint("n", i), fmt.Sprint("h:", i+2), metadata{store: folder(i + 1), epoch: 1}, true)
	}
	before := v.remembered()
	slices.Sort(before)
	now := begin
	for range 100 {
		now = now.Add(time.Second)
		for i := range 2 * maxKnown {
			v.heard(now, fmt.Sprint("n", i))
		}
		v.beat(now, time.Second)
	}
	after := v.remembered()
	slices.Sort(after)
	if len(before) != maxKnown || !slices.Equal(before, after) {
		t.Fatalf("%d remembered, then %d others", len(before), len(after))
	}
}

// TestViewRandom holds the view to its rules under any order of what memberlist and the clock may do.
func TestViewRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := scene()
		now := begin
		up := map[string]bool{} // what memberlist holds
		type known struct {
			store string
			epoch uint64
		}
		told := map[string]known{}
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			now = now.Add(time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond)
			k := known{folder(rapid.IntRange(1, 3).Draw(t, "folder")), uint64(rapid.IntRange(1, 3).Draw(t, "epoch"))}
			name := lifeName(k.store[24:]+k.store, k.epoch, uint32(rapid.IntRange(1, 2).Draw(t, "nonce")))
			meta := metadata{store: k.store, epoch: k.epoch, leaving: rapid.Bool().Draw(t, "leaving")}
			before := v.members()
			var changed bool
			switch rapid.IntRange(0, 4).Draw(t, "step") {
			case 0:
				if up[name] {
					continue
				}
				changed = v.alive(now, name, "h:2", meta, true)
				up[name], told[name] = true, k
			case 1:
				if !up[name] {
					continue
				}
				changed = v.alive(now, name, "h:2", meta, false)
			case 2:
				if !up[name] {
					continue
				}
				_, changed = v.gone(now, name)
				delete(up, name)
			case 3:
				changed = v.heard(now, name)
			case 4:
				changed = v.beat(now, time.Second)
			}
			after := v.members()
			if !slices.Equal(before, after) && !changed {
				t.Fatalf("the view became another, and nobody is told:%s\n->%s", show(before), show(after))
			}
			newest := map[string]uint64{}
			for n := range up {
				newest[told[n].store] = max(newest[told[n].store], told[n].epoch)
			}
			shown := map[string]uint64{}
			selves := 0
			for _, m := range after {
				if m.Self {
					selves++
					continue
				}
				if m.Status.Up() != up[m.Name] {
					t.Fatalf("%s is %s, and memberlist says up: %v", m.Name, m.Status, up[m.Name])
				}
				if e, ok := shown[m.Store]; ok && (e != m.Epoch || !m.Status.Up()) {
					t.Fatalf("two lives of one folder:%s", show(after))
				}
				shown[m.Store] = m.Epoch
				if m.Epoch < newest[m.Store] {
					t.Fatalf("a former life shows:%s", show(after))
				}
				if m.Since.After(now) {
					t.Fatalf("since %v, at %v", m.Since, now)
				}
			}
			for store := range newest {
				if _, ok := shown[store]; !ok {
					t.Fatalf("%s is up and does not show:%s", store, show(after))
				}
			}
			if selves != 1 || !slices.IsSortedFunc(after, func(a, b Member) int { return strings.Compare(a.Store+a.Name, b.Store+b.Name) }) {
				t.Fatalf("not in order, or not with this node:%s", show(after))
			}
		}
	})
}

// TestOrder: members with an id come first, by id.
func TestOrder(t *testing.T) {
	v := scene()
	for i, node := range []uint64{0, 7, math.MaxUint32, 3} {
		v.alive(begin, fmt.Sprint("n", i), "h:2", metadata{store: folder(i + 1), epoch: 1, node: node}, true)
	}
	v.want(t, "n3 alive, n1 alive, n2 alive, n0 alive")
}

// TestMetadataRandom: what a node says of itself arrives as it was said.
func TestMetadataRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringN(0, 20, 60)
		want := metadata{
			store: fmt.Sprintf("%016x%016x", rapid.Uint64().Draw(t, "a"), rapid.Uint64().Draw(t, "b")), epoch: rapid.Uint64Min(1).Draw(t, "epoch"),
			node: uint64(rapid.Uint32().Draw(t, "node")), cluster: rapid.Uint64().Draw(t, "cluster"),
			peer: text.Draw(t, "peer"), api: text.Draw(t, "api"), zone: text.Draw(t, "zone"), version: text.Draw(t, "version"), goarch: text.Draw(t, "goarch"),
			leaving: rapid.Bool().Draw(t, "leaving"), terminating: rapid.Bool().Draw(t, "terminating"),
		}
		b := want.encode()
		got, err := decode(b)
		if len(b) > maxMetadata {
			if err == nil {
				t.Fatalf("%d bytes were taken", len(b))
			}
			return
		}
		if err != nil || got != want {
			t.Fatalf("%v: got %+v, want %+v", err, got, want)
		}
		if err := want.fits(); err == nil && len(b) > maxMetadata {
			t.Fatal("it was to fit")
		}
	})
}

// FuzzMetadata: bytes from anywhere are refused, or are metadata that is encoded to what is decoded alike.
func FuzzMetadata(f *testing.F) {
	f.Add(metadata{store: folder(1), epoch: 1}.encode())
	f.Add(metadata{store: folder(1), epoch: 9, node: 3, cluster: 7, peer: "h:1", api: "h:2", zone: "z", version: "1.2.3", goarch: "arm64",
		leaving: true}.encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decode(b)
		if err != nil {
			return
		}
		if len(m.store) != 2*storeBytes || m.epoch == 0 || m.node > math.MaxUint32 {
			t.Fatalf("taken: %+v", m)
		}
		name := lifeName(m.store, m.epoch, 5)
		if !m.named(name) || m.named(name+" ") || m.named("x"+name) {
			t.Fatalf("its name %q is not its name", name)
		}
		if again, err := decode(m.encode()); len(m.encode()) <= maxMetadata && (err != nil || again != m) {
			t.Fatalf("%v: %+v became %+v", err, m, again)
		}
	})
}
