package transport

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/mem"

	"github.com/granary-dev/granary/cluster/network/transport/frame"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// codec is the "proto" of links: frames are written and read by their package, all else by the generated fast methods.
type codec struct{}

// received is a frame as it came. An error is kept, so that the peer is told precisely; a codec that fails leads to a bare
// INTERNAL.
type received struct {
	decoder *frame.Decoder
	frame   *frame.Frame
	bytes   int
	err     error
}

// imagePart is a message of an image. The memory that it points into is used again for the next one.
type imagePart struct {
	message *peerv1.ImageRequest
	bytes   []byte
}

type message interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	UnmarshalVT([]byte) error
}

// Name is of encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal is of encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(*frame.Outgoing); ok {
		return marshalFrame(f), nil
	}
	m, ok := v.(message)
	if !ok {
		return nil, fmt.Errorf("transport: cannot encode a %T", v)
	}
	b := room(m.SizeVT())
	if _, err := m.MarshalToSizedBufferVT(b.ReadOnlyData()); err != nil {
		b.Free()
		return nil, err
	}
	return mem.BufferSlice{b}, nil
}

// room is a buffer to be filled, pooled if that is worth it.
func room(size int) mem.Buffer {
	if mem.IsBelowBufferPoolingThreshold(size) {
		return mem.SliceBuffer(make([]byte, size))
	}
	pool := mem.DefaultBufferPool()
	return mem.NewBuffer(pool.Get(size), pool)
}

// marshalFrame writes a frame without copying what is long in it.
func marshalFrame(f *frame.Outgoing) mem.BufferSlice {
	_, copied := f.Size()
	scratch := room(copied)
	pieces := f.Encode(scratch.ReadOnlyData()[:0])
	if len(pieces) == 1 && pieces[0].Copied {
		return mem.BufferSlice{scratch}
	}
	out := make(mem.BufferSlice, len(pieces))
	at := 0
	for i, p := range pieces {
		if !p.Copied {
			out[i] = mem.SliceBuffer(p.Data)
			continue
		}
		out[i] = scratch.Slice(at, at+len(p.Data)) // holds on to the scratch
		at += len(p.Data)
	}
	scratch.Free()
	return out
}

// Unmarshal is of encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	switch v := v.(type) {
	case *received:
		// A copy, because messages point into it for as long as they live. It goes with them.
		v.bytes = data.Len()
		v.frame, v.err = v.decoder.Decode(data.Materialize())
		return nil
	case *imagePart:
		v.bytes = slices.Grow(v.bytes[:0], data.Len())[:data.Len()]
		data.CopyTo(v.bytes)
		v.message = &peerv1.ImageRequest{}
		return v.message.UnmarshalVTUnsafe(v.bytes)
	case message:
		b := data.MaterializeToBuffer(mem.DefaultBufferPool())
		defer b.Free()
		return v.UnmarshalVT(b.ReadOnlyData())
	}
	return fmt.Errorf("transport: cannot decode a %T", v)
}
