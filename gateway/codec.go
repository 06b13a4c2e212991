package gateway

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// codec is the gateway's own "proto": the generated fast methods where a message has them. Requests decode themselves
// ([api.Input]) and keep what is wrong with them, so that the client gets INVALID_ARGUMENT with details; a codec that
// fails leads to a bare INTERNAL.
type codec struct{}

type fastMessage interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
}

// Name is of encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal is of encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	fast, ok := v.(fastMessage)
	if !ok {
		m, ok := v.(proto.Message)
		if !ok {
			return nil, fmt.Errorf("gateway: cannot encode a %T", v)
		}
		b, err := proto.Marshal(m)
		return mem.BufferSlice{mem.SliceBuffer(b)}, err
	}
	size := fast.SizeVT()
	if mem.IsBelowBufferPoolingThreshold(size) {
		b := make([]byte, size)
		_, err := fast.MarshalToSizedBufferVT(b)
		return mem.BufferSlice{mem.SliceBuffer(b)}, err
	}
	pool := mem.DefaultBufferPool()
	b := pool.Get(size)
	if _, err := fast.MarshalToSizedBufferVT((*b)[:size]); err != nil {
		pool.Put(b)
		return nil, err
	}
	return mem.BufferSlice{mem.NewBuffer(b, pool)}, nil
}

// Unmarshal is of encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	if in, ok := v.(api.Input); ok {
		// A copy, because strings and payloads of events point into it for as long as they live. It goes with them.
		in.Decode(data.Materialize())
		return nil
	}
	m, ok := v.(proto.Message)
	if !ok {
		return fmt.Errorf("gateway: cannot decode a %T", v)
	}
	b := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer b.Free()
	return proto.Unmarshal(b.ReadOnlyData(), m)
}

// eventBatch is the events of a request as they came.
type eventBatch struct {
	intake.Request
	refusal *answer.Refusal
	spare   []*granaryv1.Event // to decode into
}

func (b *eventBatch) Refused() *answer.Refusal { return b.refusal }

// setEvents takes the events of a generated message. A batch that was decoded here keeps its size on the wire.
func (b *eventBatch) setEvents(events []*granaryv1.Event, req fastMessage) {
	if len(b.Deep) > 0 && !slices.Equal(b.Events, events) {
		b.refusal = intake.TooDeep("events") // an interceptor changed the batch, so Deep no longer indexes it
	}
	if b.Events = events; b.Bytes == 0 {
		b.Bytes = req.SizeVT()
	}
}

// reset makes room for the next request and keeps the events to decode into. Strings and payloads are let go of.
func (b *eventBatch) reset(bytes int) {
	b.spare = append(b.spare, b.Events...)
	clear(b.Events)
	b.Request = intake.Request{Events: b.Events[:0], Bytes: bytes, Deep: b.Deep[:0]}
	b.refusal = nil
}

// add decodes the next event. After too many it only counts: an empty event takes two bytes on the wire and a hundred
// times as many in memory.
func (b *eventBatch) add(data []byte, count int) {
	if count > intake.MaxEvents || b.refusal != nil {
		return
	}
	if intake.CutDeep(data) {
		b.Deep = append(b.Deep, int32(count-1))
	}
	var e *granaryv1.Event
	if n := len(b.spare); n > 0 {
		e, b.spare = b.spare[n-1], b.spare[:n-1]
		e.Reset()
	} else {
		e = &granaryv1.Event{}
	}
	if err := e.UnmarshalVTUnsafe(data); err != nil {
		b.refusal = api.Malformed(fmt.Errorf("event %d: %w", count-1, err))
		return
	}
	b.Events = append(b.Events, e)
}

func (b *eventBatch) end(count int, err error) {
	switch {
	case b.refusal != nil:
	case err != nil:
		b.refusal = api.Malformed(err)
	case count > intake.MaxEvents:
		b.refusal = answer.Invalid(answer.TooManyEvents, "events", "the batch has %d events; at most %d are allowed",
			count, intake.MaxEvents)
	}
}

// publishRequest is a granary.v1.PublishRequest.
type publishRequest struct {
	eventBatch
	mayBeEmpty bool // as a batch of CloudEvents may
}

func (r *publishRequest) FromProto(m proto.Message) {
	req := m.(*granaryv1.PublishRequest)
	r.setEvents(req.GetEvents(), req)
}

func (r *publishRequest) ToProto(m proto.Message) {
	m.(*granaryv1.PublishRequest).Events = slices.Clone(r.Events)
}

func (r *publishRequest) Decode(data []byte) {
	r.reset(len(data))
	count := 0
	err := api.Fields(data, func(number protowire.Number, typ protowire.Type, value []byte, _ uint64) error {
		if number == 1 {
			if typ != protowire.BytesType {
				return errWireType(number)
			}
			count++
			r.add(value, count)
		}
		return nil
	})
	r.end(count, err)
}

// streamRequest is a granary.v1.PublishStreamRequest. It is used again for the next message of its stream: whoever takes
// its events takes only what they point to.
type streamRequest struct {
	eventBatch
	producer *granaryv1.Producer
	batch    uint64
}

func (r *streamRequest) FromProto(m proto.Message) {
	req := m.(*granaryv1.PublishStreamRequest)
	r.setEvents(req.GetEvents(), req)
	r.producer, r.batch, r.FirstSequence = req.GetProducer(), req.GetBatch(), req.GetFirstSequence()
}

func (r *streamRequest) ToProto(m proto.Message) {
	req := m.(*granaryv1.PublishStreamRequest)
	req.Producer, req.Batch, req.FirstSequence, req.Events = r.producer, r.batch, r.FirstSequence, slices.Clone(r.Events)
}

func (r *streamRequest) Decode(data []byte) {
	r.reset(len(data))
	r.producer, r.batch = nil, 0
	count := 0
	err := api.Fields(data, func(number protowire.Number, typ protowire.Type, value []byte, v uint64) error {
		want := protowire.BytesType
		if number == 2 || number == 3 {
			want = protowire.VarintType
		}
		if number <= 4 && typ != want {
			return errWireType(number)
		}
		switch number {
		case 1:
			if r.producer == nil {
				r.producer = &granaryv1.Producer{}
			}
			return r.producer.UnmarshalVT(value)
		case 2:
			r.batch = v
		case 3:
			r.FirstSequence = v
		case 4:
			count++
			r.add(value, count)
		}
		return nil
	})
	r.end(count, err)
}

func errWireType(n protowire.Number) error { return fmt.Errorf("field %d has the wrong wire type", n) }
