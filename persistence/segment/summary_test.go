package segment

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func appRecord(m proto.Message, routedAt int64) entry.Record {
	value := must(proto.Marshal(&pb.Routing{Applied: 1, Time: routedAt}))
	return entry.Record{Type: entry.Input, Kind: wire.OwnerKind, Key: []byte("shop/card/a"), Seq: 1, Time: 900,
		EventTime: 500_999, Event: string(proto.MessageName(m)), Payload: must(proto.Marshal(m)),
		Extensions: []entry.Extension{{ID: entry.ExtensionValue, Data: value}}}
}

func TestSpanOfAppRecords(t *testing.T) {
	payment := &pb.Event{Type: "payment", Json: "{}"}
	for _, c := range []struct {
		message  proto.Message
		routedAt int64
		want     Span
	}{
		{payment, 0, Span{Class{Type: TagOf("payment")}, 0, 500}},
		{payment, 700, Span{Class{Type: TagOf("payment")}, 500, 700}},
		{&pb.Recheck{Event: payment}, 100, Span{Class{Type: TagOf("payment")}, 100, 500}},
		{&pb.Event{Type: "login", Mark: &pb.Mark{}}, 500, Span{Class{Type: TagOf("login"), Mark: true}, 500, 500}},
		{&pb.Update{Samples: []byte("payment")}, 100, Span{Class{}, 500, 500}},
	} {
		r := appRecord(c.message, c.routedAt)
		c.want.Kind, c.want.Message, c.want.App = TagOf(wire.OwnerKind), TagOf(r.Event), TagOf("shop")
		if got := SpanOf(&r); got != c.want {
			t.Errorf("%v: got %+v, want %+v", c.message, got, c.want)
		}
	}
}

func TestSummaryBoundsEachBlock(t *testing.T) {
	data, info := build(t, 4096, journal(300, 20))
	r := must(Open(t.Context(), storeOf(t, data), info, nil))
	spans := must(r.Spans(t.Context()))
	for n, b := range r.Blocks() {
		want := []Span{{Class{Kind: TagOf("cart"), Message: TagOf("Added")}, b.MinTime, b.MaxTime}}
		if !slices.Equal(spans[n], want) {
			t.Errorf("block %d: got %+v, want %+v", n, spans[n], want)
		}
	}
}

// Released readers find sections from the start of the file and the footer from its end.
func TestSummaryChangesNoOtherSection(t *testing.T) {
	entries := journal(50, 5)
	with, _ := build(t, defaultBlockBytes, entries)
	var out bytes.Buffer
	w := NewWriter(&out)
	w.NoSummary = true
	for _, e := range entries {
		must(0, w.Add(e))
	}
	info := must(w.Finish("1/a.seg"))
	plain := must(Open(t.Context(), storeOf(t, out.Bytes()), info, nil))
	start, end := out.Bytes()[:plain.footerOffset], out.Bytes()[plain.footerOffset:out.Len()-checksumBytes]
	if !bytes.HasPrefix(with, start) || !bytes.HasSuffix(with[:len(with)-checksumBytes], end) {
		t.Error("the summary changed other sections")
	}
	for _, r := range []*Reader{plain, golden(t, columnFormat), golden(t, rowFormat)} {
		if spans := must(r.Spans(t.Context())); spans != nil {
			t.Errorf("a segment without a summary has the spans %v", spans)
		}
	}
}

func FuzzSpanOf(f *testing.F) {
	seed := appRecord(&pb.Event{Type: "payment", Mark: &pb.Mark{}}, 7)
	f.Add(seed.Payload, seed.Value())
	f.Fuzz(func(t *testing.T, payload, value []byte) {
		r := appRecord(&pb.Event{}, 0)
		r.Payload, r.Extensions[0].Data = payload, value
		span, event := SpanOf(&r), &pb.Event{}
		if proto.Unmarshal(payload, event) == nil && (span.Type != TagOf(event.Type) || span.Mark != (event.Mark != nil)) {
			t.Errorf("%+v does not describe %v", span, event)
		}
	})
}
