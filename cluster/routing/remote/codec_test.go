package remote

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/entry"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	remotev1 "github.com/granary-dev/granary/proto/granary/remote/v1"
)

var kinds = catalog.Builtin()

// fill sets every exported field below a value to something that is drawn, so that a field that is added and does not
// travel is noticed. Pointers, functions and interfaces are left alone.
func fill(t *rapid.T, v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(t, v.Field(i))
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(rapid.SliceOfN(rapid.Byte(), 0, 12).Draw(t, "bytes"))
			return
		}
		n := rapid.IntRange(0, 3).Draw(t, "n")
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(t, v.Index(i))
		}
	case reflect.String:
		v.SetString(rapid.StringN(0, 12, 40).Draw(t, "string"))
	case reflect.Bool:
		v.SetBool(rapid.Bool().Draw(t, "bool"))
	case reflect.Uint8:
		v.SetUint(uint64(rapid.OneOf(rapid.Just(uint8(0)), rapid.Uint8()).Draw(t, "byte")))
	case reflect.Uint32:
		v.SetUint(uint64(rapid.OneOf(rapid.Just(uint32(0)), rapid.Uint32()).Draw(t, "number")))
	case reflect.Uint64:
		v.SetUint(rapid.OneOf(rapid.Uint64Range(0, 300), rapid.Uint64()).Draw(t, "number"))
	case reflect.Int64:
		v.SetInt(rapid.OneOf(rapid.Just(int64(0)), rapid.Int64()).Draw(t, "number"))
	case reflect.Int:
		v.SetInt(rapid.Int64Range(0, maxLimit).Draw(t, "number"))
	case reflect.Pointer, reflect.Func, reflect.Interface:
	default:
		t.Fatalf("fill does not know %v", v.Type())
	}
}

// blank makes empty slices nil, all the way down: to whoever takes a request they are the same.
func blank(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if _, message := v.Interface().(proto.Message); !message && !v.IsNil() && v.Type() != reflect.TypeFor[*grains.Definition]() && v.Type() != reflect.TypeFor[*grains.EventType]() {
			blank(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				blank(v.Field(i))
			}
		}
	case reflect.Slice:
		if v.Len() == 0 {
			v.SetZero()
		}
		for i := range v.Len() {
			blank(v.Index(i))
		}
	}
}

func same(t *rapid.T, what string, got, want any) {
	t.Helper()
	blank(reflect.ValueOf(got))
	blank(reflect.ValueOf(want))
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s is read as\n%+v\nwas\n%+v", what, got, want)
	}
}

func drawKind(t *rapid.T) *grains.Definition { return rapid.SampledFrom(kinds.Kinds()).Draw(t, "kind") }

// drawBatch draws a batch with n events at most.
func drawBatch(t *rapid.T, n int) *actors.Batch {
	b := &actors.Batch{}
	b.Events = make([]actors.Event, rapid.IntRange(1, n).Draw(t, "events"))
	for i := range b.Events {
		e := &b.Events[i]
		fill(t, reflect.ValueOf(e).Elem())
		e.Kind = drawKind(t)
		e.Type = rapid.SampledFrom(e.Kind.Events()).Draw(t, "type")
		e.Message = e.Type.New()
		if m, ok := e.Message.(*probev1.Append); ok {
			fill(t, reflect.ValueOf(m).Elem())
		}
		var err error
		if e.Payload, err = e.Type.Append(nil, e.Message); err != nil {
			t.Fatal(err)
		}
		e.Transient = nil
		if rapid.Bool().Draw(t, "transient") {
			e.Payload, e.Transient = nil, e.Payload
		}
		for j := range e.Headers { // the payload of an event has no room for all that fits into a slice
			e.Headers[j].Name = append(e.Headers[j].Name, 'x')
		}
	}
	switch rapid.IntRange(0, 2).Draw(t, "form") {
	case 0:
		b.Link = &actors.Link{}
		fill(t, reflect.ValueOf(b.Link).Elem())
	case 1:
		b.Ask, b.Events = true, b.Events[:1]
	}
	b.Bulk = !b.Ask && rapid.Bool().Draw(t, "bulk")
	b.Replies = rapid.Bool().Draw(t, "replies")
	return b
}

func drawRead(t *rapid.T) *actors.Read {
	r := &actors.Read{Stale: rapid.Bool().Draw(t, "stale")}
	one := func(p any) {
		fill(t, reflect.ValueOf(p).Elem())
	}
	switch rapid.IntRange(0, 6).Draw(t, "read") {
	case 0:
		r.Get = &actors.Get{}
		one(r.Get)
		r.Get.Kind, r.Get.State, r.Get.Seq, r.Get.Position, r.Get.Time = drawKind(t), nil, 0, entry.Position{}, 0
		r.Get.Load = actors.Load{}
	case 1:
		r.History = &actors.History{}
		one(r.History)
		r.History.Kind, r.History.Records, r.History.Lineage, r.History.More = drawKind(t), nil, 0, false
		r.History.Limit = max(r.History.Limit, 1)
	case 2:
		r.List = &actors.List{}
		one(r.List)
		r.List.Grains = nil
	case 3:
		r.Tail = &actors.Tail{After: rapid.Uint64().Draw(t, "after")}
	case 4:
		r.DeadLetter = &actors.DeadLetter{Kind: rapid.String().Draw(t, "kind"), Key: rapid.String().Draw(t, "key"), Seq: rapid.Uint64().Draw(t, "seq")}
	case 5:
		r.DeadLetters = &actors.DeadLetters{}
		one(r.DeadLetters)
		r.DeadLetters.Found, r.DeadLetters.Summaries, r.DeadLetters.Lineage = nil, nil, 0
	case 6:
		r.Reminders = &actors.Reminders{}
		one(r.Reminders)
		r.Reminders.Pending, r.Reminders.More = nil, false
	}
	return r
}

// drawRecord draws a record that can be written; internal/entry tries them all.
func drawRecord(t *rapid.T) actors.HistoryRecord {
	var h actors.HistoryRecord
	fill(t, reflect.ValueOf(&h).Elem())
	h.Type = entry.Type(rapid.IntRange(1, 10).Draw(t, "type"))
	h.Time = rapid.Int64Range(0, 1<<50).Draw(t, "time")
	if h.Kind == "" {
		h.Key = nil
	}
	if h.Producer == "" {
		h.Epoch = 0
	}
	if h.Cause.Index == 0 {
		h.Cause = entry.Position{}
	}
	if h.Sender.Kind == "" {
		h.Sender = entry.Sender{}
	}
	if h.Snapshot.Chunk == 0 {
		h.Snapshot = entry.SnapshotMeta{}
	}
	for i := range h.Effects {
		e := &h.Effects[i]
		if e.Type = entry.EffectType(rapid.IntRange(1, 4).Draw(t, "effect")); e.Kind == "" {
			e.Key = nil
		}
	}
	for i := range h.Extensions {
		h.Extensions[i].ID &^= 1
	}
	return h
}

func drawResult(t *rapid.T) actors.Result {
	var r actors.Result
	fill(t, reflect.ValueOf(&r).Elem())
	if rapid.Bool().Draw(t, "no reply") {
		r.Reply = nil
	}
	return r
}

func drawLack(t *rapid.T) *actors.Lack {
	if rapid.Bool().Draw(t, "nothing lacks") {
		return nil
	}
	l := &actors.Lack{}
	fill(t, reflect.ValueOf(l).Elem())
	return l
}

// TestRequests: what is written is read again.
func TestRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := request{order: rapid.Uint64().Draw(t, "order"), shard: rapid.Uint64().Draw(t, "shard")}
		switch rapid.IntRange(0, 4).Draw(t, "request") {
		case 0:
			want.batch = drawBatch(t, 6)
		case 1:
			want.read = drawRead(t)
		case 2:
			want.settle = &actors.Settle{Kind: rapid.String().Draw(t, "kind"), Key: rapid.String().Draw(t, "key"), Seq: rapid.Uint64().Draw(t, "seq"), Retry: rapid.Bool().Draw(t, "retry")}
		case 3:
			want.entries = &entriesRequest{upto: rapid.Uint64().Draw(t, "upto"), maxBytes: rapid.IntRange(0, 1<<30).Draw(t, "bytes")}
			fill(t, reflect.ValueOf(&want.entries.after).Elem())
		case 4:
			want.giveUp = rapid.Uint64Min(1).Draw(t, "give up")
		}
		data := appendRequest(nil, &want)
		order := rapid.Uint64().Draw(t, "new order")
		setOrder(data, order)
		want.order = order
		got, err := decodeRequest(kinds, data)
		if err != nil {
			t.Fatal(err)
		}
		if want.batch != nil {
			sameEvents(t, got.batch, want.batch)
			compareWithGenerated(t, data, want.batch)
		}
		if want.read != nil && want.read.DeadLetters != nil && (got.read.DeadLetters.Read == nil) != (want.read.DeadLetters.Read == nil) {
			t.Fatal("summaries of no dead letters became a search for some")
		}
		same(t, "the batch", got.batch, want.batch)
		same(t, "the read", got.read, want.read)
		same(t, "the settlement", got.settle, want.settle)
		if got.order != want.order || got.shard != want.shard {
			t.Fatalf("order %d of shard %d, was %d of %d", got.order, got.shard, want.order, want.shard)
		}
		if (got.entries == nil) != (want.entries == nil) || got.entries != nil && *got.entries != *want.entries || got.giveUp != want.giveUp {
			t.Fatalf("%+v, was %+v", got, want)
		}
	})
}

// sameEvents compares the messages of events, which are not compared as other values are, and then takes them out.
func sameEvents(t *rapid.T, got, want *actors.Batch) {
	t.Helper()
	if len(got.Events) != len(want.Events) {
		t.Fatalf("%d events, was %d", len(got.Events), len(want.Events))
	}
	for i := range got.Events {
		g, w := &got.Events[i], &want.Events[i]
		if g.Kind != w.Kind || g.Type != w.Type || !proto.Equal(g.Message, w.Message) {
			t.Fatalf("event %d is read as %v/%v %v, was %v/%v %v", i, g.Kind.Name, g.Type.Name, g.Message, w.Kind.Name, w.Type.Name, w.Message)
		}
		g.Message, w.Message = nil, nil
	}
}

// compareWithGenerated holds what is written by hand against the code that is generated from request.proto.
func compareWithGenerated(t *rapid.T, data []byte, b *actors.Batch) {
	t.Helper()
	var m remotev1.Request
	if err := proto.Unmarshal(data, &m); err != nil {
		t.Fatalf("what is written is not a request: %v", err)
	}
	p := m.GetPublish()
	if p.GetAsk() != b.Ask || p.GetBulk() != b.Bulk || (p.GetLink() != nil) != (b.Link != nil) ||
		p.GetReplies() != b.Replies ||
		len(p.GetEvents()) != len(b.Events) || len(m.ProtoReflect().GetUnknown()) > 0 {
		t.Fatalf("%v of %+v", p, b)
	}
	for i, e := range p.GetEvents() {
		w := &b.Events[i]
		typ := p.GetTypes()[e.GetType()]
		if typ.GetKind() != w.Kind.Name || typ.GetType() != w.Type.Name || e.GetKey() != w.Key || !bytes.Equal(e.GetPayload(), w.Payload) || e.GetId() != w.ID ||
			e.GetSource() != w.Source || e.GetTime() != w.Time || !bytes.Equal(e.GetTrace(), w.Trace) || e.GetSequence() != w.Sequence || len(e.GetHeaders()) != len(w.Headers) {
			t.Fatalf("event %d is %v, was %+v", i, e, w)
		}
	}
	again, err := proto.Marshal(&m)
	if err != nil {
		t.Fatal(err)
	}
	if r, err := decodeRequest(kinds, again); err != nil || len(r.batch.Events) != len(b.Events) {
		t.Fatalf("what the generated code writes is read as %+v, %v", r, err)
	}
}

// TestPublished: the outcome of a batch is read as it was written, also into a batch that was used before.
func TestPublished(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := &actors.Batch{Events: make([]actors.Event, rapid.IntRange(1, 5).Draw(t, "events"))}
		got := &actors.Batch{Events: want.Events, Why: "an old one", Lack: &actors.Lack{}, Watermark: 9, Epoch: 9, Untaken: true}
		for i := range rapid.IntRange(0, 6).Draw(t, "old results") {
			got.Results = append(got.Results, actors.Result{Seq: uint64(i), Reply: []byte("old")})
		}
		want.Refused = actors.Outcome(rapid.OneOf(rapid.Just(uint8(0)), rapid.Uint8()).Draw(t, "refused"))
		want.Why, want.Lack = rapid.String().Draw(t, "why"), drawLack(t)
		want.Watermark, want.Epoch = rapid.Uint64().Draw(t, "watermark"), rapid.Uint64().Draw(t, "epoch")
		if want.Refused == actors.Folded {
			for range want.Events {
				want.Results = append(want.Results, drawResult(t))
			}
		}
		r, err := decodeReply(appendPublished(nil, want))
		if err != nil || r.verdict != final || r.id != answerPublished {
			t.Fatalf("%+v, %v", r, err)
		}
		if err := decodePublished(got, r.body); err != nil {
			t.Fatal(err)
		}
		for i := range want.Results {
			if (got.Results[i].Reply == nil) != (want.Results[i].Reply == nil) {
				t.Fatalf("reply %d: %v, was %v", i, got.Results[i].Reply, want.Results[i].Reply)
			}
		}
		same(t, "the batch", got, want)
		var m remotev1.Answer
		if err := proto.Unmarshal(appendPublished(nil, want), &m); err != nil || len(m.GetPublished().GetResults()) != len(want.Results) {
			t.Fatalf("what is written is not an answer: %v, %v", &m, err)
		}
	})
}

// TestReadAnswers: the outcome of each read is read as it was written.
func TestReadAnswers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawRead(t)
		got := &actors.Read{Stale: want.Stale, Why: "an old one"}
		records := func() (out []actors.HistoryRecord) {
			for range rapid.IntRange(0, 4).Draw(t, "records") {
				out = append(out, drawRecord(t))
			}
			return out
		}
		if want.Failed = actors.Outcome(rapid.OneOf(rapid.Just(uint8(0)), rapid.Uint8()).Draw(t, "failed")); want.Failed != actors.Folded {
			want.Why, want.Lack = rapid.String().Draw(t, "why"), drawLack(t)
		}
		whole := want.Failed == actors.Folded
		switch {
		case want.Get != nil:
			a := *want.Get
			got.Get = &a
			if whole {
				fill(t, reflect.ValueOf(want.Get).Elem())
				want.Get.Key, want.Get.AtSeq, want.Get.AtTime = a.Key, a.AtSeq, a.AtTime
			}
		case want.History != nil:
			a := *want.History
			got.History = &a
			if whole {
				want.History.Records, want.History.Lineage, want.History.More = records(), rapid.Uint64().Draw(t, "lineage"), rapid.Bool().Draw(t, "more")
			}
		case want.List != nil:
			a := *want.List
			got.List = &a
			if whole {
				fill(t, reflect.ValueOf(&want.List.Grains).Elem())
			}
		case want.Tail != nil:
			a := *want.Tail
			got.Tail = &a
			if whole {
				fill(t, reflect.ValueOf(&want.Tail.Place).Elem())
			}
		case want.DeadLetter != nil:
			a := *want.DeadLetter
			got.DeadLetter = &a
			if whole {
				l := want.DeadLetter
				l.Record, l.Lineage, l.Open, l.Settled = drawRecord(t), rapid.Uint64().Draw(t, "lineage"), rapid.Bool().Draw(t, "open"), rapid.String().Draw(t, "settled")
				l.RetriedAs, l.Became = rapid.Uint64().Draw(t, "as"), entry.Type(rapid.Uint8().Draw(t, "became"))
			}
		case want.DeadLetters != nil:
			a := *want.DeadLetters
			got.DeadLetters = &a
			if whole {
				l := want.DeadLetters
				l.Lineage = rapid.Uint64().Draw(t, "lineage")
				fill(t, reflect.ValueOf(&l.Found).Elem())
				if l.Read != nil {
					l.Summaries = make([]actors.DeadLetterSummary, len(l.Read))
					for i := range l.Summaries {
						fill(t, reflect.ValueOf(&l.Summaries[i]).Elem())
					}
				}
			}
		case want.Reminders != nil:
			a := *want.Reminders
			got.Reminders = &a
			if whole {
				fill(t, reflect.ValueOf(&want.Reminders.Pending).Elem())
				want.Reminders.More = rapid.Bool().Draw(t, "more")
			}
		}
		r, err := decodeReply(appendReadAnswer(nil, want))
		if err != nil || r.verdict != final || r.id != answerRead {
			t.Fatalf("%+v, %v", r, err)
		}
		if err := decodeReadAnswer(got, r.body); err != nil {
			t.Fatal(err)
		}
		same(t, "the read", got, want)
	})
}

// TestSettled: the outcome of a settlement is read as it was written.
func TestSettled(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := &actors.Settle{Kind: "probe", Key: "k", Seq: 7, Retry: true, Result: drawResult(t), Lack: drawLack(t)}
		want.Failed, want.Why = actors.Outcome(rapid.Uint8().Draw(t, "failed")), rapid.String().Draw(t, "why")
		if rapid.Bool().Draw(t, "letter") {
			want.Letter = &actors.DeadLetter{Kind: rapid.String().Draw(t, "kind"), Key: rapid.String().Draw(t, "key"), Seq: rapid.Uint64().Draw(t, "seq"),
				Lineage: rapid.Uint64().Draw(t, "lineage"), Open: rapid.Bool().Draw(t, "open"), Settled: rapid.String().Draw(t, "settled"),
				RetriedAs: rapid.Uint64().Draw(t, "as"), Became: entry.Type(rapid.Uint8().Draw(t, "became"))}
			if rapid.Bool().Draw(t, "record") {
				want.Letter.Record = drawRecord(t)
			}
		}
		got := &actors.Settle{Kind: "probe", Key: "k", Seq: 7, Retry: true, Untaken: true, Letter: &actors.DeadLetter{Seq: 3}}
		r, err := decodeReply(appendSettled(nil, want))
		if err != nil || r.id != answerSettled {
			t.Fatalf("%+v, %v", r, err)
		}
		if err := decodeSettled(got, r.body); err != nil {
			t.Fatal(err)
		}
		same(t, "the settlement", got, want)
	})
}

// TestSends: sends and acknowledgements between shards are read as they were written.
func TestSends(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var in actors.Inbound
		fill(t, reflect.ValueOf(&in).Elem())
		got, err := DecodeInbound(EncodeInbound(&in))
		if err != nil {
			t.Fatal(err)
		}
		same(t, "the inbound", got, &in)
		var ack actors.Ack
		fill(t, reflect.ValueOf(&ack).Elem())
		gotAck, err := DecodeAck(EncodeAck(&ack))
		if err != nil {
			t.Fatal(err)
		}
		same(t, "the ack", gotAck, &ack)
	})
}

// TestEntriesAnswers: entries are read as they were written, with the error that came behind them.
func TestEntriesAnswers(t *testing.T) {
	var want entriesResult
	var b entry.Builder
	for i := range 3 {
		b.Reset(int64(i))
		b.Append(&entry.Record{Type: entry.Input, Kind: "probe", Key: []byte("k"), Seq: uint64(i + 1), Time: int64(i)})
		r, err := entry.Open(b.Close(entry.Header{Index: uint64(i) + 5, Lineage: 3}))
		if err != nil {
			t.Fatal(err)
		}
		want.entries = append(want.entries, r)
	}
	want.behind.Index, want.behind.Data, want.behind.Lineage = 8, 7, 3
	for _, cause := range []error{nil, entry.ErrCorrupt, entry.ErrTooNew} {
		if want.err = nil; cause != nil {
			want.err = &entryError{Shard: 4, Index: 9, Err: fmt.Errorf("no good: %w", cause)}
		}
		r, err := decodeReply(appendEntries(nil, &want))
		if err != nil || r.id != answerEntries {
			t.Fatalf("%+v, %v", r, err)
		}
		got, err := decodeEntries(4, r.body)
		if err != nil || got.behind != want.behind || len(got.entries) != 3 {
			t.Fatalf("%+v, %v", got, err)
		}
		for i, r := range got.entries {
			if !bytes.Equal(r.Data(), want.entries[i].Data()) || r.Header != want.entries[i].Header {
				t.Errorf("entry %d differs", i)
			}
		}
		var bad *entryError
		if cause == nil && got.err != nil || cause != nil && (!errors.As(got.err, &bad) || !errors.Is(got.err, cause) || bad.Shard != 4 || bad.Index != 9 || got.err.Error() != want.err.Error()) {
			t.Errorf("%v, was %v", got.err, want.err)
		}
	}
}

type entryError = routing.EntryError

// TestSkew: what this binary does not have is named, and nothing is made of it.
func TestSkew(t *testing.T) {
	probe, _ := kinds.Kind("probe")
	typ := probe.Events()[0]
	other := grains.Definition{Name: "newer", Version: 3}
	for _, test := range []struct {
		name    string
		request request
		kind    string
		have    uint32
		why     string
	}{
		{"kind", request{batch: &actors.Batch{Events: []actors.Event{{Kind: &other, Type: typ, Key: "k"}}}}, "newer",
			0, `unknown kind "newer"`},
		{"type", request{batch: &actors.Batch{Events: []actors.Event{{Kind: probe, Type: otherType(t, "account"),
			Key: "k"}}}}, "probe", probe.Version, "has no handler for event"},
		{"payload", request{batch: &actors.Batch{Events: []actors.Event{{Kind: probe, Type: typ, Key: "k", Payload: []byte{0xff}}}}}, "probe", probe.Version, "cannot be decoded"},
		{"get", request{read: &actors.Read{Get: &actors.Get{Kind: &other, Key: "k"}}}, "newer", 0,
			`unknown kind "newer"`},
		{"history", request{read: &actors.Read{History: &actors.History{Kind: &other, Key: "k", Limit: 1}}}, "newer",
			0, `unknown kind "newer"`},
		{"read", request{read: &actors.Read{}}, "", 0, "unknown read type"},
	} {
		_, err := decodeRequest(kinds, appendRequest(nil, &test.request))
		var skew *Skew
		if !errors.As(err, &skew) || skew.Kind != test.kind || skew.Have != test.have || !strings.Contains(skew.Why, test.why) {
			t.Errorf("%s: %#v", test.name, err)
			continue
		}
		r, err := decodeReply(skewAnswer(skew))
		if err != nil || r.verdict != skewed || *r.skew != *skew {
			t.Errorf("%s: %+v, %v", test.name, r, err)
		}
	}
	if _, err := decodeRequest(kinds, []byte{0x7a, 0}); !errors.As(err, new(*Skew)) {
		t.Errorf("an unknown request: %v", err)
	}
}

func otherType(t *testing.T, kind string) *grains.EventType {
	k, ok := kinds.Kind(kind)
	if !ok {
		t.Fatal("no kind", kind)
	}
	return k.Events()[0]
}

// FuzzRequest: whatever another node sends, it is read or refused, in memory that stays within what it took on the wire.
func FuzzRequest(f *testing.F) {
	seed := func(r request) { f.Add(appendRequest(nil, &r)) }
	probe, _ := kinds.Kind("probe")
	seed(request{order: 1, shard: 2, batch: batchOf(3)})
	seed(request{shard: 2, batch: &actors.Batch{Ask: true, Events: batchOf(1).Events}})
	seed(request{read: &actors.Read{Get: &actors.Get{Kind: probe, Key: "k"}}})
	seed(request{read: &actors.Read{DeadLetters: &actors.DeadLetters{Read: []actors.DeadLetterAt{{Kind: "probe"}}}}})
	seed(request{read: &actors.Read{History: &actors.History{Kind: probe, Key: "k", Limit: 10}}})
	seed(request{settle: &actors.Settle{Kind: "probe", Key: "k", Seq: 3}})
	seed(request{entries: &entriesRequest{upto: 7, maxBytes: 100}})
	seed(request{giveUp: 3})
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := decodeRequest(kinds, data)
		if err != nil {
			if !errors.Is(err, ErrMalformed) && !errors.As(err, new(*Skew)) {
				t.Fatalf("an error of no sort: %v", err)
			}
			return
		}
		again, err := decodeRequest(kinds, appendRequest(nil, &r))
		if err != nil {
			t.Fatalf("what was read cannot be written: %v", err)
		}
		if r.batch != nil && len(again.batch.Events) != len(r.batch.Events) {
			t.Fatal("events were lost")
		}
	})
}

// FuzzAnswer: whatever another node answers, it is read or refused.
func FuzzAnswer(f *testing.F) {
	probe, _ := kinds.Kind("probe")
	b := batchOf(2)
	b.Results = []actors.Result{{Seq: 3, Position: entry.Position{Lineage: 1, Index: 2}}, {Outcome: actors.Rejected, Reason: "no", Reply: []byte{}}}
	f.Add(appendPublished(nil, b))
	f.Add(appendPublished(nil, &actors.Batch{Refused: actors.Gap, Why: "why", Watermark: 7, Lack: &actors.Lack{Kind: "probe"}}))
	f.Add(appendReadAnswer(nil, &actors.Read{History: &actors.History{Records: []actors.HistoryRecord{{Index: 3, Record: entry.Record{Type: entry.Input, Time: 5}}}}}))
	f.Add(appendReadAnswer(nil, &actors.Read{Get: &actors.Get{State: []byte("x")}}))
	f.Add(appendSettled(nil, &actors.Settle{Letter: &actors.DeadLetter{Kind: "probe"}}))
	f.Add(appendEntries(nil, &entriesResult{}))
	f.Add(notLeaderAnswer(3, 4))
	f.Add(refusedAnswer(routing.ErrDiskFull))
	f.Add(behindAnswer(7))
	f.Add(skewAnswer(noKind("x")))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := decodeReply(data)
		if err != nil {
			if !errors.Is(err, ErrMalformed) {
				t.Fatalf("an error of no sort: %v", err)
			}
			return
		}
		got := batchOf(2)
		if err := decodePublished(got, r.body); err == nil && got.Refused == actors.Folded && len(got.Results) != len(got.Events) {
			t.Fatal("a batch that was taken without results")
		}
		for _, read := range []*actors.Read{{Get: &actors.Get{Kind: probe}}, {History: &actors.History{}}, {List: &actors.List{}}, {Tail: &actors.Tail{}},
			{DeadLetter: &actors.DeadLetter{}}, {DeadLetters: &actors.DeadLetters{}}, {Reminders: &actors.Reminders{}}} {
			_ = decodeReadAnswer(read, r.body)
		}
		_ = decodeSettled(&actors.Settle{}, r.body)
		_, _ = decodeEntries(1, r.body)
		_, _ = DecodeInbound(r.body)
		_, _ = DecodeAck(r.body)
	})
}

// batchOf is a batch of probes' events, as a gateway hands it in.
func batchOf(n int) *actors.Batch {
	probe, _ := kinds.Kind("probe")
	typ, _ := probe.Event("Append")
	b := &actors.Batch{Link: &actors.Link{Producer: "sensor-7", Epoch: 3, Previous: 100}}
	for i := range n {
		m := &probev1.Append{Value: uint64(i) + 1, To: "another-probe", Amount: 12}
		payload, err := typ.Append(nil, m)
		if err != nil {
			panic(err)
		}
		b.Events = append(b.Events, actors.Event{Kind: probe, Type: typ, Key: fmt.Sprintf("probe-%06d", i), Message: m, Payload: payload, Sequence: uint64(i) + 101,
			Time: 1790000000e9})
	}
	return b
}
