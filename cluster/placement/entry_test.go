package placement_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew; a released one must never change")

func commandID(n int) []byte {
	id := make([]byte, 16)
	binary.BigEndian.PutUint64(id[8:], uint64(n))
	return id
}

// info of a test node: its store id is made of the number, as its addresses are.
func info(n int, name string) *metav1.NodeInfo {
	return &metav1.NodeInfo{StoreId: commandID(n), Name: name, PeerAddress: "peer:1", ClientAddress: "client:1",
		GossipAddress: "gossip:1", Zone: "z", Version: "0.5.0", Goarch: "amd64"}
}

func birth(id int, shards uint32) *metav1.Command {
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_Birth{Birth: &metav1.Birth{ClusterId: 77, ClusterName: "granary",
		Shards: shards, ReplicationFactor: 3, First: info(1, "a")}}}
}

func register(id int, n *metav1.NodeInfo, replaces uint64) *metav1.Command {
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_RegisterNode{RegisterNode: &metav1.RegisterNode{Node: n, Replaces: replaces}}}
}

func boot(id int, node, epoch, nonce uint64, n *metav1.NodeInfo) *metav1.Command {
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_Boot{Boot: &metav1.Boot{Node: node, Epoch: epoch, Nonce: nonce, Info: n}}}
}

func setReplicas(id int, shard, version, preferred uint64, rs ...placement.Replica) *metav1.Command {
	m := &metav1.SetReplicas{Shard: shard, ExpectedVersion: version, PreferredLeader: preferred}
	for _, r := range rs {
		m.Replicas = append(m.Replicas, &metav1.Replica{Node: r.Node, Serial: r.Serial, Voter: r.Voter})
	}
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_SetReplicas{SetReplicas: m}}
}

func remove(id int, node uint64) *metav1.Command {
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_RemoveNode{RemoveNode: &metav1.RemoveNode{Node: node}}}
}

func drain(id int, node uint64, to metav1.Drain, force bool) *metav1.Command {
	return &metav1.Command{Id: commandID(id), What: &metav1.Command_DrainNode{DrainNode: &metav1.DrainNode{Node: node, To: to, Force: force}}}
}

// fullEntry has a command of each kind.
func fullEntry() *placement.Entry {
	return &placement.Entry{Term: 3, Index: 2, Time: 1_700_000_000_000_000, Commands: []*metav1.Command{
		birth(1, 4), register(2, info(2, "b"), 0), boot(3, 2, 1, 99, info(2, "b")),
		setReplicas(4, 3, 1, 2, placement.Replica{Node: 1, Voter: true}, placement.Replica{Node: 2, Serial: 1, Voter: true}),
		setReplicas(5, placement.MetaShard, 1, 0, placement.Replica{Node: 1, Voter: true}, placement.Replica{Node: 2, Serial: 1}),
		register(6, info(3, "b"), 2), remove(7, 3), remove(8, 1),
	}}
}

func encodeEntry(t tester, e *placement.Entry) []byte {
	t.Helper()
	data, err := placement.AppendEntry(nil, e)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func encodeState(t tester, s *placement.State) []byte {
	t.Helper()
	data, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// sum puts a right CRC behind bytes.
func sum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(bytes.Clone(b), crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

func firstConf() *raftpb.ConfState { return &raftpb.ConfState{Voters: []uint64{1}} }

// golden compares bytes with a file.
func golden(t *testing.T, name string, got []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", "golden", name)
	if *rewrite {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s: what is written now differs from the golden file: %d bytes, %d in the file", name, len(got), len(want))
	}
	return want
}

// TestGolden: entries and states of format 1 are written as ever, and what stands in the files is read.
func TestGolden(t *testing.T) {
	stored := golden(t, "entry-1", encodeEntry(t, fullEntry()))
	e, err := placement.DecodeEntry(stored)
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, 1)
	w.lead(0)
	w.commitAll()
	if w.replicas[0].machine.Table().Cluster.ID != 0 {
		t.Fatal("born already")
	}
	if len(e.Commands) != 8 || !proto.Equal(e.Commands[7], fullEntry().Commands[7]) {
		t.Fatalf("read as %v", e)
	}
	w.append(&raftpb.Entry{Term: new(uint64(3)), Index: new(uint64(2)), Data: stored})
	w.catchUp()
	state := golden(t, "state-1", encodeState(t, w.replicas[0].machine.State()))
	s, err := placement.Decode(state)
	if err != nil {
		t.Fatal(err)
	}
	if again := encodeState(t, s); !bytes.Equal(again, state) {
		t.Error("a state that was read is written otherwise")
	}
	if n := s.Table().Node(2); n == nil || n.Name != "b" || n.ReplacedBy != 3 || n.Epoch != 1 || n.Nonce != 99 || n.Member() {
		t.Errorf("node 2 is read as %+v", n)
	}
	if sh := s.Table().Shard(3); sh.Version != 2 || sh.Preferred != 2 || sh.NextSerial != 2 || len(sh.Replicas) != 2 || sh.FirstHash != 1<<63 {
		t.Errorf("shard 3 is read as %+v", sh)
	}
}

// TestBytesRefused: what is damaged or from a later version is told apart, and neither is taken.
func TestBytesRefused(t *testing.T) {
	w := newWorld(t, 1)
	w.lead(0)
	w.commitAll()
	good := encodeEntry(t, fullEntry())
	state := encodeState(t, w.replicas[0].machine.State())
	later := &metav1.Command{}
	if err := later.UnmarshalVT(protowire.AppendBytes(protowire.AppendTag(nil, 99, protowire.BytesType), nil)); err != nil {
		t.Fatal(err)
	}
	inner := remove(1, 1)
	inner.GetRemoveNode().ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 9, protowire.VarintType), 1))
	for _, test := range []struct {
		name  string
		data  []byte
		want  error
		state bool
	}{
		{"empty", nil, placement.ErrCorrupt, false},
		{"flipped bit", append(append([]byte{}, good[:40]...), append([]byte{good[40] ^ 1}, good[41:]...)...), placement.ErrCorrupt, false},
		{"format", sum(append([]byte{2}, good[1:len(good)-4]...)), placement.ErrTooNew, false},
		{"feature level", sum(append([]byte{1, 127}, good[2:len(good)-4]...)), placement.ErrTooNew, false},
		{"unknown command", encodeEntry(t, &placement.Entry{Commands: []*metav1.Command{later}}), placement.ErrTooNew, false},
		{"unknown field", encodeEntry(t, &placement.Entry{Commands: []*metav1.Command{inner}}), placement.ErrTooNew, false},
		{"more behind it", sum(append(append([]byte{}, good[:len(good)-4]...), 0)), placement.ErrCorrupt, false},
		{"state: empty", nil, placement.ErrCorrupt, true},
		{"state: flipped bit", append([]byte{1, 8, 2}, state[3:]...), placement.ErrCorrupt, true},
		{"state: format", sum(append([]byte{2}, state[1:len(state)-4]...)), placement.ErrTooNew, true},
		{"state: unknown field", sum(protowire.AppendVarint(protowire.AppendTag(bytes.Clone(state[:len(state)-4]), 99, protowire.VarintType), 1)), placement.ErrTooNew, true},
		{"state: unknown status", sum(append(append([]byte{}, state[:len(state)-4]...), 0x52, 2, 0x18, 9)), placement.ErrTooNew, true},
	} {
		var err error
		if test.state {
			_, err = placement.Decode(test.data)
		} else {
			_, err = placement.DecodeEntry(test.data)
		}
		if !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", test.name, err, test.want)
		}
	}
}

// FuzzEntry reads any bytes as an entry with a right CRC.
func FuzzEntry(f *testing.F) {
	good := encodeEntry(f, fullEntry())
	f.Add(good[:len(good)-4])
	f.Add([]byte{1, 1, 1, 1, 0, 1, 0})
	f.Add([]byte{1, 1, 1, 1, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, body []byte) {
		e, err := placement.DecodeEntry(sum(body))
		if err != nil {
			if !errors.Is(err, placement.ErrCorrupt) && !errors.Is(err, placement.ErrTooNew) {
				t.Fatal(err)
			}
			return
		}
		again := encodeEntry(t, e)
		e2, err := placement.DecodeEntry(again)
		if err != nil || e2.Term != e.Term || e2.Index != e.Index || e2.Time != e.Time || len(e2.Commands) != len(e.Commands) {
			t.Fatalf("written again it reads otherwise: %v", err)
		}
		if third := encodeEntry(t, e2); !bytes.Equal(third, again) {
			t.Fatal("the third writing differs from the second")
		}
		// whatever it holds, a machine takes it
		s := placement.NewState(firstConf())
		for _, prefix := range []*placement.Entry{{Term: 1, Index: 1, Commands: []*metav1.Command{birth(1, 4)}}, {Term: 1, Index: 2, Commands: e.Commands}} {
			w := placement.NewMachine(s)
			if err := w.Step(0, committed(&raftpb.Entry{Term: new(uint64(1)), Index: &prefix.Index, Data: encodeEntry(t, prefix)}), &placement.Effects{}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := placement.Decode(encodeState(t, s)); err != nil {
			t.Fatal(err)
		}
	})
}

// FuzzState reads any bytes as a state with a right CRC.
func FuzzState(f *testing.F) {
	s := encodeState(f, placement.NewState(firstConf()))
	f.Add(s[:len(s)-4])
	if b, err := os.ReadFile("testdata/golden/state-1"); err == nil {
		f.Add(b[:len(b)-4])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		s, err := placement.Decode(sum(body))
		if err != nil {
			if !errors.Is(err, placement.ErrCorrupt) && !errors.Is(err, placement.ErrTooNew) {
				t.Fatal(err)
			}
			return
		}
		if again, err := placement.Decode(encodeState(t, s)); err != nil || again.Table().Version != s.Table().Version {
			t.Fatalf("written again it reads otherwise: %v", err)
		}
	})
}
