package frame

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func fragmentingQueue() *Queue {
	q := NewQueue([...]int{32 << 20, 1 << 20, 1 << 20, 1 << 20}, 2<<20)
	q.SetFragmenting(true)
	return q
}

func appendOf(shard uint64, data []byte) []RaftMessage {
	return []RaftMessage{{shard, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Entries: []*raftpb.Entry{{Data: data}}}}}
}

func nextFrame(t *testing.T, q *Queue, d *Decoder) *Frame {
	t.Helper()
	data := encode(t, q.Next())
	f, err := d.Decode(data)
	if err != nil || len(data) > 2<<20 {
		t.Fatalf("frame of %d bytes: %v", len(data), err)
	}
	return f
}

func TestFragmentsKeepAppendOrder(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	rng, noise := rand.New(source), make([]byte, 4<<20)
	_, _ = source.Read(noise)
	sizes := []int{0, 100, 5000, fragmentBytes, raftBytes - 20, raftBytes, 3 << 20}
	q, d := fragmentingQueue(), NewDecoder(100)
	want := map[uint64][]RaftMessage{}
	for step := 0; step < 600 || !q.Empty(); step++ {
		if q.Empty() || step < 600 && rng.IntN(4) == 0 {
			shard := rng.Uint64N(3)
			m := appendOf(shard, noise[step:][:sizes[rng.IntN(len(sizes))]])
			put(t, q, m)
			want[shard] = append(want[shard], m...)
			continue
		}
		for _, m := range nextFrame(t, q, d).Raft {
			if !proto.Equal(m.M, want[m.Shard][0].M) {
				t.Fatalf("step %d: shard %d received the wrong append", step, m.Shard)
			}
			want[m.Shard] = want[m.Shard][1:]
		}
	}
	if lost := len(want[0]) + len(want[1]) + len(want[2]); lost != 0 || q.fragmented != 0 || d.fragmented != 0 {
		t.Errorf("%d appends lost; %d and %d bytes still counted", lost, q.fragmented, d.fragmented)
	}
}

func TestLargeMessagesDoNotDelayOthers(t *testing.T) {
	q, d, data := fragmentingQueue(), NewDecoder(100), bytes.Repeat([]byte("abc"), 12<<20)
	put(t, q, appendOf(1, data))
	q.LargeAnswer(Call{1, data})
	put(t, q, appendOf(2, data[:2<<20]))
	put(t, q, appendOf(3, nil))
	put(t, q, []RaftMessage{{1, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum()}}})
	q.Answer(Call{2, nil})
	if f := nextFrame(t, q, d); len(f.Raft) != 2 || len(f.Answers) != 1 {
		t.Fatalf("first frame: %d Raft messages and %d answers, want 2 and 1", len(f.Raft), len(f.Answers))
	}
	var rest Frame
	for !q.Empty() {
		f := nextFrame(t, q, d)
		rest.Raft, rest.Answers = append(rest.Raft, f.Raft...), append(rest.Answers, f.Answers...)
	}
	if len(rest.Raft) != 2 || rest.Raft[0].Shard != 2 {
		t.Error("the smaller append did not arrive first")
	}
	if len(rest.Answers) != 1 || !bytes.Equal(rest.Answers[0].Data, data) {
		t.Error("the large answer did not arrive intact")
	}
}

func TestFragmentQueueLimits(t *testing.T) {
	q, data := fragmentingQueue(), make([]byte, MaxFragmented/64)
	if dropped, err := q.Raft(slices.Repeat(appendOf(1, data), 64)); dropped != 1 || err != nil {
		t.Errorf("full queue: dropped %d, error %v", dropped, err)
	}
	q.Next()
	if dropped := q.Clear(); dropped[Raft] != 63 || !q.Empty() {
		t.Errorf("Clear dropped %v", dropped)
	}
	q.SetFragmenting(false)
	if _, err := q.Raft(appendOf(1, data)); err == nil || q.LargeAnswer(Call{1, data}) {
		t.Error("an oversized message was queued for a peer without fragment support")
	}
	if dropped, err := q.Raft(appendOf(1, data)); dropped != 1 || err != nil {
		t.Errorf("retry of an oversized message: dropped %d, reported again: %v", dropped, err)
	}
	put(t, q, appendOf(1, data[:raftBytes+1]))
	if f := q.Next(); len(f.raft) != 1 || len(f.fragments) != 0 {
		t.Error("fragments were sent to a peer without fragment support")
	}
}

func fragmentOf(id int, class Class, more int) []byte {
	return message(fieldFragments, 1, id, 2, int(class), 3, []byte("x"), 4, more)
}

func TestInvalidFragments(t *testing.T) {
	var many []byte
	for id := range maxLanes + 1 {
		many = append(many, fragmentOf(id, Raft, 1)...)
	}
	for want, data := range map[string][]byte{
		"exceeds 1073741824":  fragmentOf(1, Raft, -1),
		"exceeds 9 bytes":     slices.Concat(fragmentOf(1, Raft, MaxFragmented-10), fragmentOf(2, Raft, 10)),
		"does not continue":   slices.Concat(fragmentOf(1, Raft, 5), fragmentOf(1, Raft, 1)),
		"unknown class":       fragmentOf(1, Inputs, 0),
		"incomplete messages": many,
	} {
		if _, err := NewDecoder(100).Decode(data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzFragments(f *testing.F) {
	f.Add(slices.Concat(fragmentOf(1, Answers, 1), fragmentOf(1, Raft, 9), fragmentOf(1, Answers, 0)))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, held := NewDecoder(100), 0
		_, _ = d.Decode(data)
		for _, p := range d.lanes {
			held += cap(p.data)
		}
		if held > 16*len(data) || d.fragmented < 0 || d.fragmented > MaxFragmented {
			t.Fatalf("%d bytes of input hold %d and reserve %d", len(data), held, d.fragmented)
		}
	})
}
