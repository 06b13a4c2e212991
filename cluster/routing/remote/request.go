package remote

import (
	"context"
	"encoding/binary"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	remotev1 "github.com/granary-dev/granary/proto/granary/remote/v1"
)

// Numbers of fields in request.proto.
const (
	requestRead    = 4
	requestSettle  = 5
	requestEntries = 6
	requestGiveUp  = 7
	requestWrite   = 9
)

// maxLimit bounds what one read may ask for. It is above what a gateway asks for.
const maxLimit = 1 << 20

// Skew is an error about a request that is sound, but speaks of what this binary does not have: the nodes of a cluster run
// different binaries.
type Skew struct {
	// Why in words.
	Why string
	// Kind that it is about, and Have the version of it in this binary, 0 if there is none.
	Kind string
	Have uint32
}

// Error says it.
func (s *Skew) Error() string { return s.Why }

func noKind(name string) *Skew {
	return &Skew{Why: "unknown kind " + quoted(name), Kind: string(append([]byte(nil), name...))}
}

func decimal(n uint32) string { return strconv.FormatUint(uint64(n), 10) }

// quoted is a name for the reader, cut short where somebody sent a long one.
func quoted(name string) string { return strconv.Quote(name[:min(len(name), 64)]) }

// entriesRequest is what Router.Entries is asked for.
type entriesRequest struct {
	after    routing.Place
	upto     uint64
	maxBytes int
	filter   routing.Filter
}

// run reads the entries from a local shard.
func (e *entriesRequest) run(local routing.Router, shard uint64) (res entriesResult) {
	ctx := routing.WithFilter(context.Background(), e.filter)
	res.entries, res.behind, res.err = local.Entries(ctx, shard, e.after, e.upto, min(e.maxBytes, MaxRequest))
	return res
}

func wireFilter(f routing.Filter) *remotev1.Filter {
	if f == (routing.Filter{}) {
		return nil
	}
	return &remotev1.Filter{Stream: f.Stream, Kind: f.Kind, Prefix: f.Prefix, NotBefore: f.NotBefore,
		Tombstones: f.Tombstones}
}

func filterOf(m *remotev1.Filter) routing.Filter {
	return routing.Filter{Stream: m.GetStream(), Kind: m.GetKind(), Prefix: m.GetPrefix(), NotBefore: m.GetNotBefore(),
		Tombstones: m.GetTombstones()}
}

// request is what one node asks of a shard of another. One of its pointers is set, or giveUp.
type request struct {
	order, shard uint64
	batch        *actors.Batch
	read         *actors.Read
	settle       *actors.Settle
	entries      *entriesRequest
	giveUp       uint64 // id of the request that is given up
}

// orderBytes are the first bytes of a request: its order, of fixed size.
const orderBytes = 9

// appendRequest writes a request.
func appendRequest(dst []byte, r *request) []byte {
	dst = protowire.AppendFixed64(protowire.AppendTag(dst, requestOrder, protowire.Fixed64Type), r.order)
	dst = appendNumber(dst, requestShard, r.shard)
	switch {
	case r.batch != nil:
		return appendPublish(dst, r.batch)
	case r.read != nil:
		return appendMessage(dst, requestRead, wireRead(r.read))
	case r.settle != nil && r.settle.Call != nil:
		return appendMessage(dst, requestWrite, wireCall(r.settle.Call))
	case r.settle != nil:
		in := r.settle
		return appendMessage(dst, requestSettle, &remotev1.Settle{Kind: in.Kind, Key: in.Key, Seq: in.Seq, Retry: in.Retry})
	case r.entries != nil:
		e := r.entries
		return appendMessage(dst, requestEntries, &remotev1.Entries{After: wirePlace(e.after), Upto: e.upto,
			Filter: wireFilter(e.filter), MaxBytes: uint32(min(max(e.maxBytes, 0), math.MaxUint32))})
	}
	return appendMessage(dst, requestGiveUp, &remotev1.GiveUp{Id: r.giveUp})
}

// setOrder changes the order of an encoded request.
func setOrder(data []byte, order uint64) { binary.LittleEndian.PutUint64(data[1:orderBytes], order) }

// message is what the generated code of request.proto offers.
type message interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
}

// appendMessage writes a message inside another.
func appendMessage(dst []byte, id protowire.Number, m message) []byte {
	n := m.SizeVT()
	dst = appendHead(dst, id, n)
	at := len(dst)
	dst = append(dst, make([]byte, n)...)
	if _, err := m.MarshalToSizedBufferVT(dst[at:]); err != nil {
		panic(err) // it cannot: the buffer has the size that the message says, and texts are not checked
	}
	return dst
}

// decodeRequest reads a request. The error is a [Skew], or says what is malformed. The result shares memory with data.
func decodeRequest(catalog *grains.Catalog, data []byte) (r request, err error) {
	var body field
	for rest := data; len(rest) > 0; {
		var f field
		if f, rest, err = nextField(rest); err != nil {
			return r, err
		}
		switch f.id {
		case requestOrder:
			r.order, err = f.value, f.is(protowire.Fixed64Type)
		case requestShard:
			r.shard, err = f.value, f.is(protowire.VarintType)
		case requestPublish, requestRead, requestSettle, requestEntries, requestGiveUp, requestWrite:
			if body.id != 0 {
				err = malformed("conflicting request fields %d and %d", body.id, f.id)
				break
			}
			body, err = f, f.is(protowire.BytesType)
		}
		if err != nil {
			return r, err
		}
	}
	switch body.id {
	case requestPublish:
		r.batch, err = decodePublish(catalog, body.bytes)
	case requestRead:
		var m remotev1.Read
		if err = unmarshal(&m, body.bytes); err == nil {
			r.read, err = readOf(catalog, &m)
		}
	case requestSettle:
		var m remotev1.Settle
		err = unmarshal(&m, body.bytes)
		r.settle = &actors.Settle{Kind: m.GetKind(), Key: m.GetKey(), Seq: m.GetSeq(), Retry: m.GetRetry()}
	case requestWrite:
		var m remotev1.Call
		err = unmarshal(&m, body.bytes)
		r.settle = &actors.Settle{Call: callOf(&m)}
	case requestEntries:
		var m remotev1.Entries
		err = unmarshal(&m, body.bytes)
		r.entries = &entriesRequest{after: placeOf(m.GetAfter()), upto: m.GetUpto(), filter: filterOf(m.GetFilter()),
			maxBytes: int(min(m.GetMaxBytes(), math.MaxInt32))}
	case requestGiveUp:
		var m remotev1.GiveUp
		err = unmarshal(&m, body.bytes)
		if r.giveUp = m.GetId(); err == nil && r.giveUp == 0 {
			err = malformed("cancellation without a request id")
		}
	default:
		err = &Skew{Why: "unknown request type"}
	}
	return r, err
}

func unmarshal(m interface{ UnmarshalVTUnsafe([]byte) error }, data []byte) error {
	if err := m.UnmarshalVTUnsafe(data); err != nil {
		return malformed("%v", err)
	}
	return nil
}

func wireCall(c *actors.Call) *remotev1.Call {
	return &remotev1.Call{Method: c.Method, Kind: c.Kind, Key: c.Key, Request: c.Request}
}

func callOf(m *remotev1.Call) *actors.Call {
	return &actors.Call{Method: m.GetMethod(), Kind: m.GetKind(), Key: m.GetKey(), Request: m.GetRequest()}
}

func wirePlace(p routing.Place) *remotev1.Place {
	return &remotev1.Place{Lineage: p.Lineage, Index: p.Index, Data: p.Data}
}

func placeOf(p *remotev1.Place) routing.Place {
	return routing.Place{Lineage: p.GetLineage(), Index: p.GetIndex(), Data: p.GetData()}
}

func wireLimit(n int) uint32 { return uint32(min(max(n, 0), maxLimit)) }

func limitOf(n uint32) int { return int(min(n, maxLimit)) }

// wireRead is what a read asks, in the form in which it travels.
func wireRead(r *actors.Read) *remotev1.Read {
	out := &remotev1.Read{Stale: r.Stale}
	switch {
	case r.Get != nil:
		g := r.Get
		m := &remotev1.Get{Kind: g.Kind.Name, Key: g.Key, AtSeq: g.AtSeq, AtTime: g.AtTime}
		if g.Known != nil {
			m.KnownSeq, m.KnownIndex, m.KnownTime = g.Known.Seq, g.Known.Index, g.Known.Time
		}
		out.Body = &remotev1.Read_Get{Get: m}
	case r.History != nil:
		h := r.History
		out.Body = &remotev1.Read_History{History: &remotev1.History{Kind: h.Kind.Name, Key: h.Key, From: h.From, To: h.To, Limit: wireLimit(h.Limit), NewestFirst: h.NewestFirst}}
	case r.List != nil:
		l := r.List
		out.Body = &remotev1.Read_List{List: &remotev1.List{Kind: l.Kind, Prefix: l.Prefix, After: l.After, Limit: wireLimit(l.Limit)}}
	case r.Call != nil:
		out.Body = &remotev1.Read_Call{Call: wireCall(r.Call)}
	case r.Tail != nil:
		out.Body = &remotev1.Read_Tail{Tail: &remotev1.Tail{After: r.Tail.After, Filter: wireFilter(r.Tail.Filter)}}
	case r.DeadLetter != nil:
		l := r.DeadLetter
		out.Body = &remotev1.Read_DeadLetter{DeadLetter: &remotev1.DeadLetter{Kind: l.Kind, Key: l.Key, Seq: l.Seq}}
	case r.DeadLetters != nil:
		l := r.DeadLetters
		m := &remotev1.DeadLetters{Kind: l.Kind, Prefix: l.Prefix, After: wireLetterAt(l.After), Limit: wireLimit(l.Limit), Summaries: l.Read != nil}
		for _, at := range l.Read {
			m.Read = append(m.Read, wireLetterAt(at))
		}
		out.Body = &remotev1.Read_DeadLetters{DeadLetters: m}
	case r.Reminders != nil:
		l := r.Reminders
		out.Body = &remotev1.Read_Reminders{Reminders: &remotev1.Reminders{Kind: l.Kind, Prefix: l.Prefix, Key: l.Key, AfterKey: l.AfterKey, AfterId: l.AfterID,
			Limit: wireLimit(l.Limit), Bytes: uint32(min(max(l.Bytes, 0), math.MaxInt32))}}
	}
	return out
}

// readOf is the read that a message asks for.
func readOf(catalog *grains.Catalog, m *remotev1.Read) (*actors.Read, error) {
	r := &actors.Read{Stale: m.GetStale()}
	switch m := m.GetBody().(type) {
	case *remotev1.Read_Get:
		kind, ok := catalog.Kind(m.Get.GetKind())
		if !ok {
			return nil, noKind(m.Get.GetKind())
		}
		r.Get = &actors.Get{Kind: kind, Key: owned(m.Get.GetKey()), AtSeq: m.Get.GetAtSeq(), AtTime: m.Get.GetAtTime()}
		if g := m.Get; g.GetKnownSeq() != 0 {
			r.Get.Known = &actors.Revision{Seq: g.GetKnownSeq(), Index: g.GetKnownIndex(), Time: g.GetKnownTime()}
		}
	case *remotev1.Read_History:
		kind, ok := catalog.Kind(m.History.GetKind())
		if !ok {
			return nil, noKind(m.History.GetKind())
		}
		h := m.History
		if h.GetLimit() == 0 {
			return nil, malformed("history request for zero records")
		}
		r.History = &actors.History{Kind: kind, Key: h.GetKey(), From: h.GetFrom(), To: h.GetTo(), Limit: limitOf(h.GetLimit()), NewestFirst: h.GetNewestFirst()}
	case *remotev1.Read_List:
		l := m.List
		r.List = &actors.List{Kind: l.GetKind(), Prefix: l.GetPrefix(), After: l.GetAfter(), Limit: limitOf(l.GetLimit())}
	case *remotev1.Read_Call:
		r.Call = callOf(m.Call)
	case *remotev1.Read_Tail:
		r.Tail = &actors.Tail{After: m.Tail.GetAfter(), Filter: filterOf(m.Tail.GetFilter())}
	case *remotev1.Read_DeadLetter:
		l := m.DeadLetter
		r.DeadLetter = &actors.DeadLetter{Kind: l.GetKind(), Key: l.GetKey(), Seq: l.GetSeq()}
	case *remotev1.Read_DeadLetters:
		l := m.DeadLetters
		r.DeadLetters = &actors.DeadLetters{Kind: l.GetKind(), Prefix: l.GetPrefix(), After: letterAtOf(l.GetAfter()), Limit: limitOf(l.GetLimit())}
		if l.GetSummaries() {
			r.DeadLetters.Read = make([]actors.DeadLetterAt, 0, len(l.GetRead()))
			for _, at := range l.GetRead() {
				r.DeadLetters.Read = append(r.DeadLetters.Read, letterAtOf(at))
			}
		}
	case *remotev1.Read_Reminders:
		l := m.Reminders
		r.Reminders = &actors.Reminders{Kind: l.GetKind(), Prefix: l.GetPrefix(), Key: l.GetKey(), AfterKey: l.GetAfterKey(), AfterID: l.GetAfterId(),
			Limit: limitOf(l.GetLimit()), Bytes: int(min(l.GetBytes(), math.MaxInt32))}
	default:
		return nil, &Skew{Why: "unknown read type"}
	}
	return r, nil
}

// owned is a string with memory of its own, for those that are kept longer than the request.
func owned(s string) string { return string(append([]byte(nil), s...)) }

func wireLetterAt(at actors.DeadLetterAt) *remotev1.DeadLetterAt {
	return &remotev1.DeadLetterAt{Kind: at.Kind, Key: at.Key, Seq: at.Seq, Index: at.Index, Ordinal: at.Ordinal, Time: at.Time}
}

func letterAtOf(m *remotev1.DeadLetterAt) actors.DeadLetterAt {
	return actors.DeadLetterAt{Kind: m.GetKind(), Key: m.GetKey(), Seq: m.GetSeq(), Index: m.GetIndex(), Ordinal: m.GetOrdinal(), Time: m.GetTime()}
}
