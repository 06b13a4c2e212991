package scan

import (
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func TestTopicRowsSurviveTheWire(t *testing.T) {
	var body brokerv1.Append
	for _, m := range []*pb.Message{
		{Key: "a", Data: []byte("x"), Headers: map[string]string{"event-time": "2018-04-01T00:00:00Z", "b": "c"}},
		{Key: "b", Tombstone: true, Headers: map[string]string{"event-time": "soon"}},
		{Key: "c"},
	} {
		data, _ := proto.Marshal(m)
		body.Messages = protowire.AppendBytes(body.Messages, data)
	}
	payload, _ := proto.Marshal(&body)
	record := &entry.Record{Type: entry.Input, Kind: queue.TopicKind, Key: []byte("7/0"), Seq: 3, Time: 5,
		Event: "granary.broker.v1.Append", Payload: payload}
	request := &Request{Source: Messages, Topic: "7/", Details: true, Keys: KeyRange{To: "c"}}
	rows, err := Extract(request, 1, 2, record, nil)
	if err != nil || len(rows) != 2 || rows[1].EventTime != 5000 || !rows[1].Tombstone ||
		rows[0].EventTime != time.Date(2018, 4, 1, 0, 0, 0, 0, time.UTC).UnixNano() {
		t.Fatalf("%+v, %v", rows, err)
	}
	var b entry.Builder
	b.Reset(0)
	for i := range rows {
		rows[i].Grain = nil // empty
		appendRow(&b, &rows[i])
	}
	if again, err := decodeRows(b.Close(entry.Header{})); err != nil || !reflect.DeepEqual(again, rows) {
		t.Errorf("got %+v, %v\nwant %+v", again, err, rows)
	}
	if rows, _ := Extract(&Request{Source: Messages, Topic: "70/"}, 1, 2, record, nil); len(rows) != 0 {
		t.Errorf("another topic has %d rows", len(rows))
	}
}

func TestOnlyTheFirstAnswerIsAReply(t *testing.T) {
	request := &Request{Source: Replies, Name: "k"}
	record := &entry.Record{Type: entry.Answer, Kind: "k", Seq: 4, Event: "Done"}
	rows, _ := Extract(request, 1, 2, record, nil)
	record.Reason = []byte("already answered")
	if rows, _ = Extract(request, 1, 3, record, rows); len(rows) != 1 || !rows[0].Deferred || rows[0].Seq != 4 {
		t.Errorf("%+v", rows)
	}
}

func FuzzProject(f *testing.F) {
	seed, _ := proto.Marshal(&anypb.Any{TypeUrl: "type.googleapis.com/a.B", Value: []byte("v")})
	f.Add(seed)
	f.Add(seed[:5])
	f.Fuzz(func(t *testing.T, data []byte) {
		name, value := unpackAny(data)
		projected := (&Request{Project: true, Fields: []int32{2}}).project(nil, data)
		var whole, part anypb.Any
		if proto.Unmarshal(data, &whole) != nil || len(whole.ProtoReflect().GetUnknown()) > 0 {
			return
		}
		if err := proto.Unmarshal(projected, &part); err != nil || part.TypeUrl != "" ||
			string(part.Value) != string(whole.Value) || string(value) != string(whole.Value) {
			t.Errorf("%v: projected to %v (%v), unpacked to %q", &whole, &part, err, value)
		}
		if want := whole.MessageName(); want != "" && name != string(want) {
			t.Errorf("name %q, want %q", name, want)
		}
	})
}
