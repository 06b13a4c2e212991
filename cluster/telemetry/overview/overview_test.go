package overview

import (
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"
)

// TestHealth runs a script. A view is drawn in lines:
//
//	factor 3
//	node 2 down NAME             (up, suspect, down, slow, full: up, and takes no events, ails: up, and should not lead, or draining
//	                              or drained: up, and on its way out)
//	shards 1-64 leader 1 voters 1 2 3 learners 4 lag 3 waits 4 moving 4 unreported unavailable damaged
//	shards 1-64 leader 1 voters 1 2 3 before 1   (they take the place of voter 1)
func TestHealth(t *testing.T) {
	datadriven.RunTest(t, "testdata/health.txt", func(t *testing.T, d *datadriven.TestData) string {
		v := draw(t, d.Input)
		h := v.Health()
		var under []string
		for i := range v.Shards {
			if v.UnderReplicated(&v.Shards[i]) {
				under = append(under, fmt.Sprint(v.Shards[i].ID))
			}
		}
		return fmt.Sprintf("%s\nsurvives %d, up %d, led %d, unavailable %d, moves %d, under-replicated %s\n", h.Sentence, h.Survives, h.Up, h.Led,
			h.Unavailable, h.Moves, summary(under))
	})
}

func summary(ids []string) string {
	if len(ids) > 4 {
		return fmt.Sprintf("%d shards", len(ids))
	}
	return fmt.Sprint(ids)
}

func draw(t *testing.T, text string) *View {
	v := &View{ReplicationFactor: 3, Self: 1}
	for line := range strings.SplitSeq(text, "\n") {
		words := strings.Fields(line)
		switch words[0] {
		case "factor":
			v.ReplicationFactor = int(numberOf(t, words[1]))
		case "node":
			n := Node{ID: numberOf(t, words[1]), Status: map[string]NodeStatus{"up": Up, "full": Up, "ails": Up, "slow": Up, "draining": Up, "drained": Up, "suspect": Suspect, "down": Down}[words[2]], Load: &Load{}}
			n.Drain = map[string]DrainState{"draining": Draining, "drained": Drained}[words[2]]
			if words[2] == "full" {
				n.Load.Refuses = "the disk is full up to its reserve"
			}
			if words[2] == "ails" {
				n.Ails = "the disk is full up to its reserve"
			}
			if words[2] == "slow" {
				n.Ails, n.Slow = "it is slow", true
			}
			n.Name = strings.Join(words[3:], " ")
			v.Nodes = append(v.Nodes, n)
		case "shards":
			from, to, _ := strings.Cut(words[1], "-")
			for id := numberOf(t, from); id <= numberOf(t, to); id++ {
				v.Shards = append(v.Shards, drawShard(t, id, words[2:]))
			}
		default:
			t.Fatalf("what is %q?", line)
		}
	}
	return v
}

func drawShard(t *testing.T, id uint64, words []string) Shard {
	s, what := Shard{ID: id}, ""
	for _, w := range words {
		if _, err := strconv.Atoi(w); err != nil {
			if w == "unreported" {
				s.Unreported = true
			} else if what == "unavailable" {
				s.Unavailable = strings.TrimSpace(s.Unavailable + " " + w)
			} else {
				what = w
			}
			continue
		}
		switch n := numberOf(t, w); what {
		case "leader":
			s.Leader = n
		case "voters":
			s.Replicas = append(s.Replicas, Replica{Node: n, ID: n, Role: Voter})
		case "learners":
			s.Replicas = append(s.Replicas, Replica{Node: n, ID: n, Role: Learner})
		case "lag":
			i := slices.IndexFunc(s.Replicas, func(r Replica) bool { return r.Node == n })
			s.Replicas[i].Lag = MaxLag + 1
		case "waits":
			i := slices.IndexFunc(s.Replicas, func(r Replica) bool { return r.Node == n })
			s.Replicas[i].Waits = true
		case "before":
			if s.Quorums == nil {
				s.Quorums = [][]uint64{nil, nil}
				for _, r := range s.Replicas {
					s.Quorums[0] = append(s.Quorums[0], r.ID)
				}
			}
			s.Quorums[1] = append(s.Quorums[1], n)
		case "moving":
			s.Moves = append(s.Moves, Move{Node: n, What: "image"})
		}
	}
	return s
}

func numberOf(t *testing.T, text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestHealthIsRecounted draws any cluster and compares with a recount: which numbers of nodes may be lost is tried out, and
// healthy is what nothing speaks against.
func TestHealthIsRecounted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := rapid.IntRange(1, 6).Draw(t, "nodes")
		v := &View{ReplicationFactor: rapid.SampledFrom([]int{1, 3, 5}).Draw(t, "factor"), Self: 1}
		up := uint(0)
		calm := true
		for i := range nodes {
			n := Node{ID: uint64(i + 1), Status: rapid.SampledFrom([]NodeStatus{Up, Up, Up, Up, Suspect, Down}).Draw(t, "status"), Load: &Load{}}
			if n.Status == Up {
				up |= 1 << i
			}
			if rapid.IntRange(0, 9).Draw(t, "full") == 0 {
				n.Load.Refuses = "full"
			}
			calm = calm && n.Status == Up && n.Load.Refuses == ""
			v.Nodes = append(v.Nodes, n)
		}
		var voters []quorum
		for id := range rapid.IntRange(1, 4).Draw(t, "shards") {
			s := Shard{ID: uint64(id + 1), Leader: uint64(rapid.IntRange(0, nodes).Draw(t, "leader"))}
			set, waits, good, vote := uint(0), uint(0), 0, 0
			s.Unreported = rapid.IntRange(0, 9).Draw(t, "unreported") == 0
			was := uint(0)
			if rapid.IntRange(0, 3).Draw(t, "changes") == 0 {
				s.Quorums = [][]uint64{nil, nil}
			}
			for i := range nodes {
				r := Replica{Node: uint64(i + 1), ID: uint64(i + 100), Waits: rapid.IntRange(0, 5).Draw(t, "waits") == 0, Role: rapid.SampledFrom([]Role{Voter, Voter, Learner}).Draw(t, "role"), Lag: rapid.SampledFrom([]uint64{0, 1, MaxLag, MaxLag + 1}).Draw(t, "lag")}
				if rapid.Bool().Draw(t, "held") {
					s.Replicas = append(s.Replicas, r)
					before := s.Quorums != nil && rapid.Bool().Draw(t, "before")
					if before {
						s.Quorums[1] = append(s.Quorums[1], r.ID)
						was |= 1 << i
					}
					if r.Role == Voter {
						if s.Quorums != nil {
							s.Quorums[0] = append(s.Quorums[0], r.ID)
						}
						set |= 1 << i
					}
					if r.Waits {
						waits |= 1 << i
					} else if up&(1<<i) != 0 && r.Lag <= MaxLag {
						good++
						if r.Role == Voter {
							vote++
						}
					}
				}
			}
			if rapid.IntRange(0, 9).Draw(t, "unavailable") == 0 {
				s.Unavailable, calm = "damaged", false
			}
			want := map[int]int{1: 1, 2: 2, 3: 3, 4: 3, 5: 5, 6: 5}[nodes]
			want = min(want, v.ReplicationFactor)
			calm = calm && s.Leader != 0 && good >= want && (want < 3 || vote >= want) && !s.Unreported
			own := []quorum{{set, up &^ waits}}
			if s.Quorums != nil {
				own = append(own, quorum{was, up &^ waits})
			}
			calm = calm && (want < 3 || survivedByTrying(up, own) >= (want-1)/2)
			voters = append(voters, own...)
			if s.Unreported {
				voters = append(voters, quorum{}) // what nobody knows survives nothing
			}
			v.Shards = append(v.Shards, s)
		}
		h := v.Health()
		if h.Degraded == calm || strings.HasPrefix(h.Sentence, "healthy") != calm {
			t.Fatalf("calm: %v, but %q", calm, h.Sentence)
		}
		if want := survivedByTrying(up, voters); h.Survives != want {
			t.Fatalf("it survives %d, want %d: up %b, voters %+v", h.Survives, want, up, voters)
		}
	})
}

// quorum is a set of voters, of which those who can may vote.
type quorum struct{ voters, can uint }

// survivedByTrying takes away every set of nodes that are up.
func survivedByTrying(up uint, voters []quorum) int {
	for lost := 1; ; lost++ {
		if lost > bits.OnesCount(up) {
			return lost - 1 // all of them: there are no shards
		}
		for set := range uint(1 << 6) {
			if bits.OnesCount(set) != lost || set&^up != 0 {
				continue
			}
			for _, v := range voters {
				if 2*bits.OnesCount(v.voters&v.can&^set) <= bits.OnesCount(v.voters) {
					return lost - 1
				}
			}
		}
	}
}

func TestVersion(t *testing.T) {
	table := []Leader{{Shard: 1, Last: 9, Node: 1, Term: 2, API: "a:1"}, {Shard: 2, First: 10, Last: 19, Node: 2, Term: 2, API: "b:1"}}
	seen := map[string]bool{Version(table): true}
	if Version(slices.Clone(table)) != Version(table) {
		t.Error("the same table has two versions")
	}
	for i, change := range []func(*Leader){
		func(l *Leader) { l.Node++ }, func(l *Leader) { l.Term++ }, func(l *Leader) { l.API += "0" }, func(l *Leader) { l.First-- }, func(l *Leader) { l.Last++ },
		func(l *Leader) { l.Shard++ }, func(l *Leader) { l.API = "" },
	} {
		other := slices.Clone(table)
		change(&other[1])
		if v := Version(other); seen[v] {
			t.Errorf("change %d has a version that another table has", i)
		} else {
			seen[v] = true
		}
	}
}
