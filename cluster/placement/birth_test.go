package placement_test

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/placement"
)

// nursery is a number of folders, what is on their disks, and the messages between them.
type nursery struct {
	t       *testing.T
	expect  int
	folders []*folder
	mail    []any
	formed  int
}

type folder struct {
	id      placement.StoreID
	vote    placement.StoreID // on disk
	machine *placement.Birth  // nil: it is down
	formed  bool              // on disk: it belongs to a cluster
	joiner  bool
}

func (n *nursery) start(f *folder) {
	expect := n.expect
	if f.joiner {
		expect = 0
	}
	f.machine = placement.NewBirth(placement.BirthConfig{Self: f.id, Cluster: "granary", Expect: expect}, f.vote)
}

// step lets a folder take an input. It may crash at any point of what it does then: crash says how many of its acts are
// done, -1 all.
func (n *nursery) step(f *folder, input any, crash int) {
	if f.machine == nil {
		return
	}
	if f.formed {
		if r, ok := input.(placement.VoteRequest); ok {
			n.mail = append(n.mail, placement.VoteReply{From: f.id, To: r.From, Formed: true})
		}
		return
	}
	var fx placement.BirthEffects
	if err := f.machine.Step(input, &fx); err != nil {
		n.t.Fatal(err)
	}
	var acts []func()
	if fx.Vote != nil {
		acts = append(acts, func() {
			if f.vote == f.id && f.id.Less(*fx.Vote) {
				n.t.Errorf("%s gives its own vote to %s, which is larger", f.id, fx.Vote)
			}
			f.vote = *fx.Vote
		})
	}
	if fx.Form {
		acts = append(acts, func() {
			f.formed = true
			n.formed++
			if n.formed > 1 {
				n.t.Error("two clusters")
			}
		})
	}
	if fx.Join != nil {
		acts = append(acts, func() {
			for _, other := range n.folders {
				if other.id == *fx.Join && other.machine != nil {
					if !other.formed {
						n.t.Fatal("joins what is not formed")
					}
					f.formed = true
				}
			}
		})
	}
	acts = append(acts, func() {
		for _, r := range fx.Requests {
			n.mail = append(n.mail, r)
		}
		for _, r := range fx.Replies {
			n.mail = append(n.mail, r)
		}
	})
	for i, act := range acts {
		if i == crash {
			f.machine = nil
			return
		}
		act()
	}
}

func (n *nursery) deliver(m any, crash int) {
	for _, f := range n.folders {
		switch m := m.(type) {
		case placement.VoteRequest:
			if f.id == m.To {
				n.step(f, m, crash)
			}
		case placement.VoteReply:
			if f.id == m.To {
				n.step(f, m, crash)
			}
		}
	}
}

var birthSeed = flag.Uint64("birth.seed", 0, "run this seed of TestBirthRandom only")

// TestBirthRandom: empty folders that see each other or not, whose messages are lost, doubled and late, and that crash at
// any moment, never form two clusters; and when all are up, see each other and hear each other, they form one.
func TestBirthRandom(t *testing.T) {
	if *birthSeed != 0 {
		birthRun(t, *birthSeed)
		return
	}
	for seed := uint64(1); seed <= 4000; seed++ {
		if birthRun(t, seed); t.Failed() {
			t.Fatalf("to repeat: go test ./cluster/placement -run TestBirthRandom -birth.seed=%d", seed)
		}
	}
}

func birthRun(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	n := &nursery{t: t, expect: 1 + r.IntN(4)}
	count := n.expect + r.IntN(n.expect)
	for i := range count {
		n.folders = append(n.folders, &folder{id: placement.StoreID(commandID(1000 + i))})
	}
	if r.IntN(2) == 0 {
		n.folders = append(n.folders, &folder{id: placement.StoreID{15: 1}, joiner: true})
	}
	for _, f := range n.folders {
		n.start(f)
	}
	crashes, blind := r.IntN(2)*r.IntN(30), r.IntN(4) // in a hundred steps; in four looks
	crash := func() int {
		if r.IntN(100) < crashes {
			return r.IntN(3)
		}
		return -1
	}
	for range r.IntN(150) {
		f := n.folders[r.IntN(len(n.folders))]
		switch r.IntN(8) {
		case 0:
			if f.machine == nil || r.IntN(100) < crashes {
				n.start(f)
			}
		case 1, 2:
			var seen placement.Seen
			for _, other := range n.folders {
				if other != f && other.machine != nil && r.IntN(4) >= blind {
					seen = append(seen, placement.Peer{Store: other.id, Formed: other.formed, Joins: other.joiner})
				}
			}
			n.step(f, seen, crash())
		case 3:
			n.step(f, placement.BirthTick{}, crash())
		default:
			if len(n.mail) == 0 {
				continue
			}
			i := r.IntN(len(n.mail))
			m := n.mail[i]
			fate := r.IntN(6)
			if fate > 0 { // otherwise it will come again
				n.mail = append(n.mail[:i], n.mail[i+1:]...)
			}
			if fate > 1 { // otherwise it is lost
				n.deliver(m, crash())
			}
		}
		if t.Failed() {
			return
		}
	}
	for _, f := range n.folders {
		if f.machine == nil {
			n.start(f)
		}
	}
	for range 10 {
		for _, f := range n.folders {
			var seen placement.Seen
			for _, other := range n.folders {
				seen = append(seen, placement.Peer{Store: other.id, Formed: other.formed, Joins: other.joiner})
			}
			n.step(f, seen, -1)
			n.step(f, placement.BirthTick{}, -1)
		}
		for len(n.mail) > 0 {
			m := n.mail[0]
			n.mail = n.mail[1:]
			n.deliver(m, -1)
		}
	}
	for _, f := range n.folders {
		if !f.formed {
			t.Errorf("%s belongs to no cluster, %d of %d are expected: %s", f.id, n.expect, count, f.machine.Waiting())
		}
	}
	if n.formed != 1 {
		t.Errorf("%d clusters", n.formed)
	}
}

// TestBirthSays: who waits says what for, and who does not help, why.
func TestBirthSays(t *testing.T) {
	a, b, c := placement.StoreID{1}, placement.StoreID{2}, placement.StoreID{3}
	config := placement.BirthConfig{Self: b, Cluster: "granary", Expect: 3}
	seen := func(ids ...placement.StoreID) placement.Seen {
		var s placement.Seen
		for _, id := range ids {
			s = append(s, placement.Peer{Store: id})
		}
		return s
	}
	for _, test := range []struct {
		name   string
		config placement.BirthConfig
		vote   placement.StoreID
		inputs []any
		want   string
	}{
		{"alone", config, placement.StoreID{}, []any{seen(a)}, "waiting for 1 more of the 3 nodes"},
		{"joins", placement.BirthConfig{Self: b, Cluster: "granary"}, placement.StoreID{}, []any{seen(a, c)},
			"waiting to join"},
		{"not the smallest", config, placement.StoreID{}, []any{seen(a, c)}, "waiting for another node to bootstrap"},
		{"vote is gone", config, a, []any{seen(c, placement.StoreID{4})},
			"gave its bootstrap vote to store 01000000000000000000000000000000, which is unreachable"},
		{"asks", config, placement.StoreID{}, []any{seen(c, placement.StoreID{4}),
			placement.VoteReply{From: c, To: b, Granted: true}}, "received 2 of the 3 votes"},
		{"refused", config, placement.StoreID{}, []any{seen(c, placement.StoreID{4}),
			placement.VoteReply{From: c, To: b, Why: "no"}}, "refused its bootstrap vote: no"},
		{"found", config, placement.StoreID{}, []any{placement.Seen{{Store: a, Formed: true}}}, "joining"},
	} {
		m := placement.NewBirth(test.config, test.vote)
		for _, in := range test.inputs {
			if err := m.Step(in, &placement.BirthEffects{}); err != nil {
				t.Fatal(err)
			}
		}
		if got := m.Waiting(); !strings.Contains(got, test.want) {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
	for _, test := range []struct {
		config placement.BirthConfig
		ask    placement.VoteRequest
		want   string
	}{
		{config, placement.VoteRequest{From: a, To: b, Cluster: "other", Expect: 3},
			`configured for cluster "granary", not "other"`},
		{config, placement.VoteRequest{From: a, To: b, Cluster: "granary", Expect: 5}, "--bootstrap-expect 3, not 5"},
		{placement.BirthConfig{Self: b, Cluster: "granary"},
			placement.VoteRequest{From: a, To: b, Cluster: "granary", Expect: 3}, "configured to join"},
	} {
		var fx placement.BirthEffects
		if err := placement.NewBirth(test.config, placement.StoreID{}).Step(test.ask, &fx); err != nil {
			t.Fatal(err)
		}
		if len(fx.Replies) != 1 || fx.Replies[0].Granted || !strings.Contains(fx.Replies[0].Why, test.want) || fx.Vote != nil {
			t.Errorf("%+v is answered %+v", test.ask, fx)
		}
	}
}

// TestBirthGuards: what cannot happen among folders that behave is refused all the same.
func TestBirthGuards(t *testing.T) {
	a, b, c := placement.StoreID{1}, placement.StoreID{2}, placement.StoreID{3}
	m := placement.NewBirth(placement.BirthConfig{Self: a, Cluster: "granary", Expect: 3}, a)
	step := func(in any) placement.BirthEffects {
		var fx placement.BirthEffects
		if err := m.Step(in, &fx); err != nil {
			t.Fatal(err)
		}
		return fx
	}
	if fx := step(placement.VoteRequest{From: b, To: a, Cluster: "granary", Expect: 3}); fx.Vote != nil || fx.Replies[0].Granted || fx.Replies[0].VotedFor != a {
		t.Errorf("a vote is withdrawn for a larger folder: %+v", fx)
	}
	step(placement.Seen{{Store: b}, {Store: c}})
	step(placement.VoteReply{From: b, To: a, VotedFor: b})
	step(placement.VoteReply{From: c, To: a, VotedFor: b})
	fx := step(placement.BirthTick{})
	if len(fx.Requests) != 2 || len(fx.Requests[0].Withdrawn) != 1 || fx.Requests[0].Withdrawn[0] != c {
		t.Errorf("only %s is known to ask no more: %+v", c, fx.Requests)
	}
	if fx := step(placement.VoteReply{From: b, To: c, Granted: true}); fx.Form {
		t.Error("a reply to another folder counts")
	}
	step(placement.VoteReply{From: b, To: a, Granted: true})
	if fx := step(placement.VoteReply{From: b, To: a, Granted: true}); fx.Form {
		t.Error("a vote counts twice")
	}
	if fx := step(placement.VoteReply{From: c, To: a, Granted: true}); !fx.Form {
		t.Error("three votes are not enough")
	}
	if fx := step(placement.VoteRequest{From: placement.StoreID{}, To: a, Cluster: "granary", Expect: 3, Withdrawn: []placement.StoreID{a}}); fx.Vote != nil || !fx.Replies[0].Formed {
		t.Errorf("the vote is withdrawn when the cluster is formed: %+v", fx)
	}
}
