package overview

import (
	"fmt"
	"strings"
	"testing"
)

// zoned has a node for each letter, which is its zone; "-" is none. The first nodes vote in the only shard.
func zoned(zones string, voters int) *View {
	v := &View{Self: 1, ReplicationFactor: voters, Shards: []Shard{{ID: 1, Leader: 1}}}
	for i, zone := range zones {
		id := uint64(i + 1)
		v.Nodes = append(v.Nodes, Node{ID: id, Status: Up, Zone: strings.Trim(string(zone), "-")})
		if i < voters {
			v.Shards[0].Replicas = append(v.Shards[0].Replicas, Replica{Node: id, ID: id, Role: Voter})
		}
	}
	return v
}

func expectWarning(t *testing.T, v *View, want string) {
	t.Helper()
	if got := fmt.Sprint(v.Warnings()); !strings.Contains(got, want) {
		t.Errorf("the warnings are %s, want %q", got, want)
	}
}

func TestCriticalZones(t *testing.T) {
	for _, c := range []struct {
		zones    string
		lastDown bool
		want     string
	}{
		{"a", false, ""}, {"---", false, ""}, {"abc", false, ""}, {"aab", false, "a"}, {"aa-", false, "a"},
		{"aaa", false, "a"}, {"aabbc", false, ""}, {"abbbc", false, "b"},
		{"aab", true, "a"}, {"abc", true, ""}, {"aabbc", true, "ab"},
	} {
		v := zoned(c.zones, len(c.zones))
		if c.lastDown {
			v.Nodes[len(v.Nodes)-1].Status = Down
		}
		got, h := strings.Join(v.CriticalZones(), ""), v.Health()
		if got != c.want || h.Degraded != c.lastDown || strings.Contains(h.Sentence, "loss of zone") != (c.want != "") {
			t.Errorf("%v: critical zones %q; %s", c, got, h.Sentence)
		}
	}
	expectWarning(t, zoned("aab", 3), "three or more zones")
	expectWarning(t, zoned("aabc", 3), "until the replicas have moved")

	v := zoned("abca", 3)
	for _, id := range []uint64{1, 2, 4} {
		v.MetaReplicas = append(v.MetaReplicas, Replica{Node: id, ID: id, Role: Voter})
	}
	expectWarning(t, v, "zone a would stop the meta group")
}

func TestDrainOfTheFirstNodeWarns(t *testing.T) {
	for _, c := range []struct {
		zones  string
		voters int
		want   string
	}{
		{"aabc", 3, "[]"}, {"----", 3, "[]"}, {"ca-b", 3, "[]"}, {"caab", 3, "zone a can"},
		{"caabb", 3, "zone a or b can"}, {"ccaabb", 5, "[]"}, {"ccaaab", 5, "zone a can"},
	} {
		if got := fmt.Sprint(zoned(c.zones, c.voters).DrainWarnings(1)); !strings.Contains(got, c.want) {
			t.Errorf("%v: got %s", c, got)
		}
	}
}

func TestLeadersAgainstThePreference(t *testing.T) {
	v := zoned("abc", 3)
	v.LeaderZones = []string{"b"}
	v.Nodes[0].Cordoned, v.Nodes[1].Cordoned = true, true
	expectWarning(t, v, "node 1 is cordoned, but still leads 1 shard")
	expectWarning(t, v, "led outside the preferred zones (b)")
	if v.WithoutSuccessor(1) != 0 {
		t.Error("node 3 is not taken for a successor")
	}
	v.Nodes[2].Ails = "slow"
	if v.WithoutSuccessor(1) != 1 {
		t.Error("a degraded or cordoned node is taken for a successor")
	}
}

func TestLostQuorumReplacesTheZoneWarning(t *testing.T) {
	v := zoned("baa", 3)
	v.Nodes[1].Status = Down
	expectWarning(t, v, "would stop")
	v.Nodes[2].Status = Down
	if got := v.Warnings(); len(got) != 1 || got[0].Condition != "quorum_lost" {
		t.Errorf("the warnings are %v", got)
	}
}

func TestDrainOfTheLastPreferredNodeWarns(t *testing.T) {
	v := zoned("abcd", 3)
	v.LeaderZones = []string{"d"}
	if last, other := v.DrainWarnings(4), v.DrainWarnings(1); len(last) != 1 || len(other) != 0 {
		t.Errorf("got %v for the preferred node, and %v for another", last, other)
	}
}
