package frame

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// roomy has room for everything a test sends.
var roomy = [...]int{1 << 30, 1 << 30, 1 << 30, 1 << 30}

func encode(t interface{ Fatalf(string, ...any) }, f *Outgoing) []byte {
	size, copied := f.Size()
	scratch := make([]byte, copied)
	var data, used []byte
	for _, p := range f.Encode(scratch[:0]) {
		data = append(data, p.Data...)
		if p.Copied {
			used = append(used, p.Data...)
		}
	}
	if len(data) != size || !bytes.Equal(used, scratch) {
		t.Fatalf("a frame of %d bytes, %d of them copied, was measured as %d and %d, or they are not in order", len(data), len(used), size, copied)
	}
	return data
}

// put adds messages that have room.
func put(t interface{ Fatalf(string, ...any) }, q *Queue, messages []RaftMessage) {
	if dropped, err := q.Raft(messages); dropped > 0 || err != nil {
		t.Fatalf("%d of %d messages were dropped: %v", dropped, len(messages), err)
	}
}

func number(t *rapid.T, label string) *uint64 {
	return rapid.OneOf(rapid.Just[*uint64](nil), rapid.Map(rapid.Uint64(), func(v uint64) *uint64 { return &v })).Draw(t, label)
}

func blob(t *rapid.T, label string) []byte {
	if rapid.Bool().Draw(t, label+" is there") {
		return bytes.Repeat([]byte{rapid.Byte().Draw(t, label)}, rapid.OneOf(rapid.IntRange(0, 40), rapid.IntRange(byReference-2, 3*byReference)).Draw(t, label+" bytes"))
	}
	return nil
}

var wireTypes = []raftpb.MessageType{raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote,
	raftpb.MsgPreVoteResp, raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgTimeoutNow, raftpb.MsgReadIndex}

func raftMessage(t *rapid.T) *raftpb.Message {
	m := &raftpb.Message{Type: rapid.SampledFrom(wireTypes).Draw(t, "type").Enum(), To: number(t, "to"), From: number(t, "from"),
		Term: number(t, "term"), LogTerm: number(t, "log term"), Index: number(t, "index"), Commit: number(t, "commit"),
		Vote: number(t, "vote"), RejectHint: number(t, "hint"), Context: blob(t, "context")}
	if rapid.Bool().Draw(t, "has reject") {
		m.Reject = proto.Bool(rapid.Bool().Draw(t, "reject"))
	}
	for range rapid.IntRange(0, 3).Draw(t, "entries") {
		e := &raftpb.Entry{Term: number(t, "entry term"), Index: number(t, "entry index"), Data: blob(t, "entry")}
		if rapid.Bool().Draw(t, "has entry type") {
			e.Type = rapid.SampledFrom([]raftpb.EntryType{raftpb.EntryNormal, raftpb.EntryConfChangeV2}).Draw(t, "entry type").Enum()
		}
		m.Entries = append(m.Entries, e)
	}
	return m
}

// TestSameAsProtobuf: what is written by hand is what the generated code writes, and both are read alike.
func TestSameAsProtobuf(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q := NewQueue(roomy, 1<<30)
		var want peerv1.LinkRequest
		for range rapid.IntRange(1, 4).Draw(t, "messages") {
			switch rapid.IntRange(0, 3).Draw(t, "class") {
			case 0:
				m := RaftMessage{rapid.Uint64().Draw(t, "shard"), raftMessage(t)}
				raw, err := proto.Marshal(m.M)
				if err != nil {
					t.Fatal(err)
				}
				put(t, q, []RaftMessage{m})
				want.Raft = append(want.Raft, &peerv1.RaftMessage{Shard: m.Shard, Message: raw})
			case 1:
				in := Input{rapid.Uint64().Draw(t, "shard"), rapid.Uint32().Draw(t, "kind"), blob(t, "data")}
				q.Input(in)
				want.Inputs = append(want.Inputs, &peerv1.Input{Shard: in.Shard, Kind: in.Kind, Data: in.Data})
			case 2:
				c := Call{rapid.Uint64().Draw(t, "id"), blob(t, "data")}
				q.Request(c)
				want.Requests = append(want.Requests, &peerv1.Request{Id: c.ID, Data: c.Data})
			case 3:
				c := Call{rapid.Uint64().Draw(t, "id"), blob(t, "data")}
				q.Answer(c)
				want.Answers = append(want.Answers, &peerv1.Answer{Id: c.ID, Data: c.Data})
			}
		}
		data := encode(t, q.Next())
		var got peerv1.LinkRequest
		if err := proto.Unmarshal(data, &got); err != nil {
			t.Fatal(err)
		}
		for i, m := range got.Raft {
			if !sameRaft(t, m, want.Raft[i]) {
				t.Fatalf("message %d:\n%v\nwant\n%v", i, m, want.Raft[i])
			}
		}
		got.Raft, want.Raft = nil, append([]*peerv1.RaftMessage(nil), want.Raft...)
		raft := want.Raft
		want.Raft = nil
		if !proto.Equal(&got, &want) {
			t.Fatalf("got %v\nwant %v", &got, &want)
		}
		want.Raft = raft
		other, err := proto.Marshal(&want)
		if err != nil {
			t.Fatal(err)
		}
		f, err := NewDecoder(1 << 20).Decode(other)
		if err != nil {
			t.Fatal(err)
		}
		for i, m := range f.Raft {
			raw, err := proto.Marshal(m.M)
			if err != nil {
				t.Fatal(err)
			}
			if m.Shard != raft[i].Shard || !sameRaft(t, &peerv1.RaftMessage{Shard: m.Shard, Message: raw}, raft[i]) {
				t.Fatalf("read %v, want %v", m, raft[i])
			}
		}
		if len(f.Raft) != len(raft) || len(f.Inputs) != len(want.Inputs) || len(f.Requests) != len(want.Requests) || len(f.Answers) != len(want.Answers) {
			t.Fatalf("read %v, want %v", f, &want)
		}
		for i, c := range f.Answers {
			if c.ID != want.Answers[i].Id || !bytes.Equal(c.Data, want.Answers[i].Data) {
				t.Fatalf("read %v, want %v", c, want.Answers[i])
			}
		}
	})
}

func sameRaft(t interface{ Fatal(...any) }, a, b *peerv1.RaftMessage) bool {
	var x, y raftpb.Message
	if err := proto.Unmarshal(a.Message, &x); err != nil {
		t.Fatal(err)
	}
	if err := proto.Unmarshal(b.Message, &y); err != nil {
		t.Fatal(err)
	}
	return a.Shard == b.Shard && proto.Equal(&x, &y)
}

// TestOrderWholeOnce holds the package to its invariant: messages of all classes and sizes go in, come out in the order
// of their class, whole and once, and nothing waits longer than it must.
func TestOrderWholeOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q, d := NewQueue(roomy, 1<<30), NewDecoder(1<<20)
		var sent, got [classes][]string
		body := func(n int) []byte { return bytes.Repeat([]byte{byte(n), byte(n >> 8), 7}, n/3+1)[:n] }
		name := func(a, b uint64, data []byte) string {
			return fmt.Sprintf("%d/%d/%d/%x", a, b, len(data), data[:min(len(data), 16)])
		}
		pass := func() {
			f := q.Next()
			if f == nil {
				return
			}
			raftSize := 0
			for _, it := range f.raft {
				raftSize += it.size
			}
			data := encode(t, f)
			if other := len(data) - raftSize; other > shareBytes+40*(1+len(f.raft)+len(f.parts[1])+len(f.parts[2])+len(f.parts[3])) {
				t.Fatalf("Raft waits behind %d bytes", other)
			}
			in, err := d.Decode(data)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range in.Raft {
				got[Raft] = append(got[Raft], name(m.Shard, m.M.GetIndex(), m.M.GetEntries()[0].GetData()))
			}
			for _, m := range in.Inputs {
				got[Inputs] = append(got[Inputs], name(m.Shard, uint64(m.Kind), m.Data))
			}
			for _, m := range in.Requests {
				got[Requests] = append(got[Requests], name(m.ID, 0, m.Data))
			}
			for _, m := range in.Answers {
				got[Answers] = append(got[Answers], name(m.ID, 0, m.Data))
			}
		}
		size := rapid.OneOf(rapid.IntRange(0, 100), rapid.IntRange(0, 10_000), rapid.IntRange(shareBytes-200, 1<<20))
		for i := range rapid.IntRange(1, 60).Draw(t, "steps") {
			class := Class(rapid.IntRange(0, 4).Draw(t, "class"))
			if class == classes {
				pass()
				continue
			}
			a, b, data := uint64(i), uint64(i%3), body(size.Draw(t, "size"))
			switch class {
			case Raft:
				put(t, q, []RaftMessage{{a, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Index: &b, Entries: []*raftpb.Entry{{Data: data}}}}})
			case Inputs:
				q.Input(Input{a, uint32(b), data})
			case Requests:
				b = 0
				q.Request(Call{a, data})
			case Answers:
				b = 0
				q.Answer(Call{a, data})
			}
			sent[class] = append(sent[class], name(a, b, data))
		}
		for !q.Empty() {
			pass()
		}
		for class := range sent {
			if !slices.Equal(sent[class], got[class]) {
				t.Fatalf("%v: sent %v, got %v", Class(class), sent[class], got[class])
			}
			if q.bytes[class] != 0 {
				t.Fatalf("%v: %d bytes are left of an empty queue", Class(class), q.bytes[class])
			}
		}
	})
}

// TestBounds: a full queue takes nothing more, of its class only, but for short answers.
func TestBounds(t *testing.T) {
	q := NewQueue([...]int{1000, 1000, 1000, 10_000}, 500)
	beat := RaftMessage{1, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), Commit: proto.Uint64(5)}}
	if dropped, err := q.Raft(slices.Repeat([]RaftMessage{beat}, 100)); err != nil || dropped != 100-1000/(overhead+sizeMessage(beat.M)) {
		t.Errorf("%d messages of Raft were dropped, %v", dropped, err)
	}
	q.Next()
	long := RaftMessage{7, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Context: make([]byte, 500)}}
	dropped, err := q.Raft([]RaftMessage{beat, long, beat})
	if want := "shard 7: MsgApp is 505 bytes, over the transport limit of 500"; dropped != 1 || err == nil ||
		err.Error() != want {
		t.Errorf("%d were dropped, %v; want 1, %s", dropped, err, want)
	}
	dropped, err = q.Raft([]RaftMessage{{7, &raftpb.Message{Type: raftpb.MsgSnap.Enum()}}, beat})
	if want := "shard 7: MsgSnap must not be sent over a peer connection"; dropped != 1 || err == nil ||
		err.Error() != want {
		t.Errorf("%d were dropped, %v; want 1, %s", dropped, err, want)
	}
	count := func(add func() bool) (n int) {
		for n < 1000 && add() {
			n++
		}
		return n
	}
	if n := count(func() bool { return q.Input(Input{1, 1, make([]byte, 136)}) }); n != 5 {
		t.Errorf("%d inputs had room, want 5", n)
	}
	if n := count(func() bool { return q.Request(Call{1, make([]byte, 136)}) }); n != 5 {
		t.Errorf("%d requests had room, want 5", n)
	}
	if n := count(func() bool { return q.Answer(Call{1, make([]byte, ShortAnswer+1)}) }); n != 2 {
		t.Errorf("%d long answers had room, want 2", n)
	}
	if n := count(func() bool { return q.Answer(Call{1, make([]byte, ShortAnswer)}) }); n != 2 { // 20,000 in all
		t.Errorf("%d short answers had room, want 2", n)
	}
	for q.Next() != nil { //nolint:revive // until it is empty
	}
	if !q.Answer(Call{1, make([]byte, ShortAnswer+1)}) || !q.Request(Call{1, make([]byte, 136)}) {
		t.Error("an emptied queue has no room")
	}
	if dropped := q.Clear(); dropped != [...]int{0, 0, 1, 1} || !q.Empty() || q.Bytes(Answers) != 0 {
		t.Errorf("cleared: %v", dropped)
	}
}

// TestFairness: a class that is never empty does not keep the others waiting.
func TestFairness(t *testing.T) {
	q := NewQueue(roomy, 1<<30)
	for i := range 20 {
		q.Answer(Call{uint64(i), make([]byte, shareBytes)})
		q.Input(Input{1, 1, make([]byte, shareBytes)})
	}
	q.Request(Call{1, []byte("short")})
	for i := range 3 {
		if f := q.Next(); f.Messages(Requests) == 1 {
			return
		} else if f.Messages(Answers)+f.Messages(Inputs) == 0 {
			t.Fatalf("frame %d is empty", i)
		}
	}
	t.Error("a request waited for more than two frames")
}

func message(class protowire.Number, fields ...any) []byte {
	var inner []byte
	for i := 0; i < len(fields); i += 2 {
		n := protowire.Number(fields[i].(int))
		switch v := fields[i+1].(type) {
		case int:
			inner = protowire.AppendVarint(protowire.AppendTag(inner, n, protowire.VarintType), uint64(v))
		case []byte:
			inner = protowire.AppendBytes(protowire.AppendTag(inner, n, protowire.BytesType), v)
		}
	}
	return protowire.AppendBytes(protowire.AppendTag(nil, class, protowire.BytesType), inner)
}

// TestRefusedFrames: what no queue makes is refused, and what a later version may add is not.
func TestRefusedFrames(t *testing.T) {
	x := []byte("x")
	app := []byte{raftType << 3, byte(raftpb.MsgApp)}
	for _, test := range []struct {
		name string
		data []byte
		want string // "" is taken
	}{
		{"nothing", nil, ""},
		{"unknown fields everywhere", slices.Concat(message(9, 1, 1), message(5, 1, 1, 2, x, 14, x), message(2, 1, 1, 2, slices.Concat(app, []byte{15 << 3, 1}), 9, x)), ""},
		{"a later type of Raft's", message(2, 1, 1, 2, []byte{raftType << 3, 99}), ""},
		{"cut off", message(5, 1, 1, 2, x)[:3], "frame: unexpected EOF"},
		{"number where a message must be", []byte{5 << 3, 1}, "frame: field 5: wrong wire type"},
		{"too long", message(4, 1, 1, 2, make([]byte, 101)), "frame: field 4: message exceeds 100 bytes"},
		{"too long with what follows", message(4, 1, 1, 2, x, 3, 100), "frame: field 4: message exceeds 100 bytes"},
		{"longer than there are numbers", message(4, 1, 1, 2, x, 3, -1), "frame: field 4: message exceeds 100 bytes"},
		{"empty part", message(3, 1, 1, 4, 5), "frame: field 3: empty message part"},
		{"part of another", slices.Concat(message(5, 1, 1, 2, x, 3, 1), message(5, 1, 2, 2, x)),
			"frame: field 5: message part does not continue the previous one"},
		{"part left out", slices.Concat(message(5, 1, 1, 2, x, 3, 5), message(5, 1, 1, 2, x, 3, 1)),
			"frame: field 5: message part does not continue the previous one"},
		{"snapshot", message(2, 1, 1, 2, slices.Concat(app, []byte{raftSnapshot<<3 | 2, 0})),
			"frame: field 2: a message with a snapshot or responses must not be sent over a peer connection"},
		{"responses", message(2, 1, 1, 2, slices.Concat(app, []byte{raftResponses<<3 | 2, 0})),
			"frame: field 2: a message with a snapshot or responses must not be sent over a peer connection"},
		{"of a thread of the node", message(2, 1, 1, 2, []byte{raftType << 3, byte(raftpb.MsgStorageAppend)}),
			"frame: field 2: MsgStorageAppend must not be sent over a peer connection"},
		{"no message", message(2, 1, 1), "frame: field 2: MsgHup must not be sent over a peer connection"},
		{"bombs", bytes.Repeat([]byte{5<<3 | 2, 0}, maxItems+1), "frame: more than 262144 messages and entries"},
		{"bombs of entries", message(2, 1, 1, 2, slices.Concat(app, bytes.Repeat([]byte{raftEntries<<3 | 2, 0}, maxItems+1))), "frame: field 2: frame: more than 262144 messages and entries"},
	} {
		_, err := NewDecoder(100).Decode(test.data)
		got := ""
		if err != nil {
			got = strings.ReplaceAll(err.Error(), "\u00a0", " ")
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}

// TestEntriesKeepNoFrame: entries stay in memory for long, and must not keep a frame that is mostly something else.
func TestEntriesKeepNoFrame(t *testing.T) {
	for _, answer := range []int{10, 10_000} {
		q := NewQueue(roomy, 1<<30)
		put(t, q, []RaftMessage{{1, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Entries: []*raftpb.Entry{{Data: bytes.Repeat([]byte{1}, 100)}}}}})
		q.Answer(Call{1, make([]byte, answer)})
		data := encode(t, q.Next())
		f, err := NewDecoder(1 << 20).Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		clear(data)
		if kept := f.Raft[0].M.Entries[0].Data[0] == 0; kept != (answer == 10) {
			t.Errorf("beside an answer of %d bytes, the entry keeps the frame: %v", answer, kept)
		}
	}
}

// FuzzDecode: no bytes of a peer make the decoder panic, and what it takes the generated code takes too.
func FuzzDecode(f *testing.F) {
	q := NewQueue(roomy, 1<<30)
	put(f, q, []RaftMessage{{3, &raftpb.Message{Type: raftpb.MsgApp.Enum(), To: proto.Uint64(1<<32 | 2), From: proto.Uint64(1), Term: proto.Uint64(4),
		Entries: []*raftpb.Entry{{Term: proto.Uint64(4), Index: proto.Uint64(9), Data: []byte("entry")}, {}}, Context: []byte("c")}}})
	q.Input(Input{1, 2, []byte("input")})
	q.Request(Call{1, []byte("request")})
	q.Answer(Call{1, []byte("answer")})
	f.Add(encode(f, q.Next()), uint16(3))
	f.Add(encode(f, Greeting([]byte("hello"))), uint16(0))
	f.Add(slices.Concat(message(5, 1, 1, 2, []byte("x"), 3, 1), message(5, 1, 1, 2, []byte("x"))), uint16(1))
	f.Fuzz(func(t *testing.T, data []byte, cut uint16) {
		d := NewDecoder(1 << 10)
		at := min(int(cut), len(data))
		if _, err := d.Decode(bytes.Clone(data[:at])); err == nil {
			_, _ = d.Decode(bytes.Clone(data[at:]))
		}
		frame, err := NewDecoder(1 << 20).Decode(bytes.Clone(data))
		if err != nil {
			return
		}
		var other peerv1.LinkRequest
		if err := other.UnmarshalVT(data); err != nil && frame.Hello == nil {
			t.Fatalf("taken, but the generated code says %v", err)
		} else if err != nil {
			return // the hello is not looked into here
		}
		if count, _, _ := survey(data); count[fieldFragments] > 0 {
			return // see FuzzFragments
		}
		other.Raft = slices.DeleteFunc(other.Raft, func(m *peerv1.RaftMessage) bool {
			var raft raftpb.Message
			return proto.Unmarshal(m.Message, &raft) == nil && raft.GetType() > raftpb.MsgForgetLeader
		})
		if len(other.Raft) != len(frame.Raft) {
			t.Fatalf("%d messages of Raft, not %d", len(frame.Raft), len(other.Raft))
		}
		for i, m := range other.Raft {
			var want raftpb.Message
			if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(m.Message, &want); err != nil {
				t.Fatalf("message %d: taken, but the generated code says %v", i, err)
			}
			if !proto.Equal(frame.Raft[i].M, &want) || m.Shard != frame.Raft[i].Shard {
				t.Fatalf("message %d: %v, want %v", i, frame.Raft[i].M, &want)
			}
		}
		for _, c := range frame.Answers {
			if len(c.Data) > 1<<20 {
				t.Fatal("an answer is longer than allowed")
			}
		}
	})
}
