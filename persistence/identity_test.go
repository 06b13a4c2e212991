package persistence

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	storeA   = "00112233445566778899aabbccddeeff"
	storeLow = "000000000000000000000000000000ff"
	storeB   = "ffeeddccbbaa99887766554433221100"
)

func openAs(t *testing.T, fs vfs.FS, o Options) *Store {
	t.Helper()
	o.Dir, o.FS, o.CacheBytes = "data", fs, 1<<20
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestIdentityIsDurable: whatever a store is told of itself is there after a crash right behind it, and every start has a
// boot epoch of its own, also one that crashed at once.
func TestIdentityIsDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	want := Identity{Format: firstFormat, GoArch: runtime.GOARCH, Shards: 4, StoreID: storeA}
	s := openAs(t, fs, Options{Shards: 4, Unregistered: true, StoreID: storeA})
	crash := func(epoch uint64) {
		t.Helper()
		if got := s.Identity(); got.BootEpoch != epoch {
			t.Fatalf("boot epoch %d, want %d", got.BootEpoch, epoch)
		}
		crashed := fs.CrashClone(vfs.CrashCloneCfg{})
		_ = s.Close()
		fs = crashed
		s = openAs(t, fs, Options{Shards: 2, NodeID: 9, StoreID: storeB}) // none of it counts any more
		want.BootEpoch = epoch + 1
		if got := s.Identity(); !reflect.DeepEqual(got, want) {
			t.Fatalf("behind a crash it is %+v\nwant %+v", got, want)
		}
	}
	crash(1)
	crash(2)
	want.BirthVote = storeB
	if err := s.Vote(storeB); err != nil {
		t.Fatal(err)
	}
	crash(3)
	want.ClusterID, want.ClusterName, want.NodeID = 1<<63+7, "fraud", 3
	if err := s.Join(1<<63+7, "fraud", 3, s.Identity().Shards); err != nil {
		t.Fatal(err)
	}
	crash(4)
	want.Peers = []string{"a:1", `{"any":"form"}`}
	if err := s.SetPeers(slices.Clone(want.Peers)); err != nil {
		t.Fatal(err)
	}
	crash(5)
	s.Identity().Peers[0] = "changed by its reader"
	crash(6)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestIdentityFromBefore: a folder from before there were clusters opens as node 1, and gets a store id.
func TestIdentityFromBefore(t *testing.T) {
	mem := vfs.NewMem()
	s := openAs(t, mem, Options{Shards: 2})
	old := fmt.Sprintf(`{"format":1,"goarch":%q,"shards":2,"node_id":1}`, runtime.GOARCH)
	if err := errors.Join(s.db.Set(key(0, keyNode), []byte(old), pebble.Sync), s.Close()); err != nil {
		t.Fatal(err)
	}
	s = openAs(t, mem, Options{})
	if id := s.Identity(); id.NodeID != 1 || id.BootEpoch != 1 || id.StoreID != "" {
		t.Errorf("%+v", id)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openAs(t, mem, Options{StoreID: storeA})
	if id := s.Identity(); id.NodeID != 1 || id.BootEpoch != 2 || id.StoreID != storeA {
		t.Errorf("%+v", id)
	}
	var keys map[string]any
	if v, err := s.get(key(0, keyNode)); err != nil || json.Unmarshal(v, &keys) != nil {
		t.Error(err)
	}
	for _, absent := range []string{"cluster_id", "cluster_name", "birth_vote", "peers"} {
		if _, there := keys[absent]; there {
			t.Errorf("%s is there: %v", absent, keys)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestIdentityRules: what would make a store something else than it is, is refused in one line and changes nothing.
func TestIdentityRules(t *testing.T) {
	joined := func(t *testing.T, s *Store) {
		if err := s.Join(7, "fraud", 2, s.Identity().Shards); err != nil {
			t.Fatal(err)
		}
	}
	long := make([]string, MaxPeers+1)
	for i := range long {
		long[i] = "x"
	}
	vote := func(store string) func(*testing.T, *Store) {
		return func(t *testing.T, s *Store) {
			if err := s.Vote(store); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, test := range []struct {
		name   string
		before func(*testing.T, *Store)
		do     func(*Store) error
		says   string // "" where it is no error
		owned  bool
	}{
		{"another cluster", joined, func(s *Store) error { return s.Join(8, "other", 2, s.Identity().Shards) },
			`it belongs to cluster "fraud" (0000000000000007), not "other" (0000000000000008)`, true},
		{"another name", joined, func(s *Store) error { return s.Join(7, "other", 2, s.Identity().Shards) }, `is called "fraud", not "other"`, true},
		{"another node", joined, func(s *Store) error { return s.Join(7, "fraud", 3, s.Identity().Shards) },
			`it is node 2 of cluster "fraud", not node 3`, true},
		{"the same", joined, func(s *Store) error { return s.Join(7, "fraud", 2, s.Identity().Shards) }, "", false},
		{"no cluster", nil, func(s *Store) error { return s.Join(0, "fraud", 2, s.Identity().Shards) },
			"must not be 0", false},
		{"no name", nil, func(s *Store) error { return s.Join(7, "", 2, s.Identity().Shards) }, "1 to 128 bytes, not 0", false},
		{"a long name", nil, func(s *Store) error { return s.Join(7, strings.Repeat("x", 129), 2, s.Identity().Shards) }, "1 to 128 bytes, not 129", false},
		{"node 0", nil, func(s *Store) error { return s.Join(7, "fraud", 0, s.Identity().Shards) }, "node id 0", false},
		{"a large node", nil, func(s *Store) error { return s.Join(7, "fraud", 1<<32, s.Identity().Shards) }, "node id 4294967296", false},
		{"a vote twice", vote(storeA), func(s *Store) error { return s.Vote(storeB) },
			"gave its bootstrap vote to store " + storeA, true},
		{"the same vote", vote(storeA), func(s *Store) error { return s.Vote(storeA) }, "", false},
		{"its own vote for a larger one", vote(storeA), func(s *Store) error { return s.Vote(storeB, storeA) },
			"gave its bootstrap vote to store " + storeA, true},
		{"its own vote for a smaller one", vote(storeA), func(s *Store) error { return s.Vote(storeLow) }, "", false},
		{"a vote that is another's", vote(storeB), func(s *Store) error { return s.Vote(storeLow, storeLow) },
			"gave its bootstrap vote to store " + storeB, true},
		{"a vote of one that withdrew", vote(storeB), func(s *Store) error { return s.Vote(storeLow, storeB) }, "", false},
		{"a vote again in a cluster", func(t *testing.T, s *Store) {
			vote(storeA)(t, s)
			joined(t, s)
		}, func(s *Store) error { return s.Vote(storeLow, storeA) }, "gave its bootstrap vote to store " + storeA,
			true},
		{"a vote in a cluster", joined, func(s *Store) error { return s.Vote(storeA) },
			`it already belongs to cluster "fraud" and cannot vote`, true},
		{"a vote for nobody", nil, func(s *Store) error { return s.Vote("") }, `store id ""`, false},
		{"a vote in capitals", nil, func(s *Store) error { return s.Vote(strings.ToUpper(storeA)) },
			"lowercase hexadecimal digits", false},
		{"many peers", nil, func(s *Store) error { return s.SetPeers(long) }, "65 peers: at most 64", false},
		{"a long peer", nil, func(s *Store) error { return s.SetPeers([]string{strings.Repeat("x", 513)}) },
			"peer address of 513 bytes", false},
		{"an empty peer", nil, func(s *Store) error { return s.SetPeers([]string{""}) }, "peer address of 0 bytes",
			false},
		{"as many as there may be", nil, func(s *Store) error { return s.SetPeers(long[1:]) }, "", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := openAs(t, vfs.NewMem(), Options{Shards: 2, Unregistered: true, StoreID: storeA})
			defer s.Close()
			if test.before != nil {
				test.before(t, s)
			}
			before := s.Identity()
			err := test.do(s)
			if test.says == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), test.says) || strings.Contains(err.Error(), "\n") || errors.Is(err, ErrIdentity) != test.owned {
				t.Errorf("%v\nwant one line that says %q", err, test.says)
			}
			if after := s.Identity(); !reflect.DeepEqual(before, after) {
				t.Errorf("it became %+v", after)
			}
		})
	}
}

// TestIdentityOfANode1: a store that was made to be alone may join a cluster as another node while it holds nothing, and
// with what it holds only as the node it is.
func TestIdentityOfANode1(t *testing.T) {
	for _, holds := range []bool{false, true} {
		s := openAs(t, vfs.NewMem(), Options{Shards: 2})
		if holds {
			if err := s.db.Set(logKey(nil, 2, 1), nil, pebble.Sync); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Join(7, "fraud", 4, s.Identity().Shards); holds != errors.Is(err, ErrIdentity) || !holds && s.Identity().NodeID != 4 {
			t.Errorf("holds data: %t: %v, %+v", holds, err, s.Identity())
		}
		if holds {
			if err := s.Join(7, "fraud", 1, s.Identity().Shards); err != nil {
				t.Error(err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestIdentityOptions: what a store cannot be made as.
func TestIdentityOptions(t *testing.T) {
	for says, o := range map[string]Options{
		"cannot be node 2":   {Unregistered: true, NodeID: 2},
		"at most 4294967295": {NodeID: 1 << 32},
		`store id "xyz"`:     {StoreID: "xyz"},
	} {
		o.Dir, o.FS = "data", vfs.NewMem()
		if _, err := Open(o); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want it to say %q", err, says)
		}
	}
}
