package gateway

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
)

// wire is what grpc-go's stream of bytes offers to itself. Its own way of receiving answers a message beyond the limit
// with a bare RESOURCE_EXHAUSTED before anybody else hears of it, so the gateway reads the five bytes in front of a message
// itself: then a client is told precisely, and nothing of the message is taken in.
type wire interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	RecvCompress() string
}

// wireOf is the stream of bytes of a call; nil where grpc-go hands out another one, which is then left to receive as it
// does. TestOverlongMessage notices.
func wireOf(ctx context.Context) wire {
	w, _ := grpc.ServerTransportStreamFromContext(ctx).(wire)
	return w
}

// receive reads the next message. It fails with io.EOF at the end of the messages, and with a refusal where the message is
// at fault. The size limit applies before and after decompression.
func (e *endpoint) receive(ctx context.Context, w wire, in api.Input) error {
	var header [5]byte
	if err := w.ReadMessageHeader(header[:]); err != nil {
		return broken(err)
	}
	var compressor encoding.Compressor
	if header[0] == 1 {
		compressor = encoding.GetCompressor(w.RecvCompress())
	}
	if header[0] != 0 && compressor == nil {
		return answer.Invalid(answer.MalformedRequest, "request",
			"the message is compressed, but the call has no grpc-encoding header")
	}
	size := int64(binary.BigEndian.Uint32(header[1:]))
	if size > maxReceive {
		return tooLong(size)
	}
	data, err := w.Read(int(size))
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return broken(err)
	}
	defer data.Free()
	// A copy, because strings and payloads of events point into it for as long as they live. It goes with them.
	message := data.Materialize()
	if compressor != nil {
		if message, err = decompress(compressor, bytes.NewReader(message), maxReceive); err != nil {
			return unreadable("request", err)
		}
	}
	if err := e.screenProto(ctx, message); err != nil {
		return err
	}
	in.Decode(message)
	return nil
}

// receiveRequest reads the only request of a call. fallback is grpc-go's way to receive it.
func (e *endpoint) receiveRequest(ctx context.Context, in api.Input, fallback func(any) error) (err error) {
	if w := wireOf(ctx); w != nil {
		err = e.receiveOne(ctx, w, in)
	} else {
		err = fallback(in)
	}
	if err == nil && in.Refused() != nil {
		return in.Refused()
	}
	return err
}

// receiveOne reads the message of a unary call, and that there is no other.
func (e *endpoint) receiveOne(ctx context.Context, w wire, in api.Input) error {
	if err := e.receive(ctx, w, in); err != nil {
		if errors.Is(err, io.EOF) {
			return answer.Invalid(answer.MalformedRequest, "request", "the call has no request message")
		}
		return err
	}
	var header [1]byte
	switch err := w.ReadMessageHeader(header[:]); {
	case err == nil:
		return answer.Invalid(answer.MalformedRequest, "request", "the call has more than one request message")
	case errors.Is(err, io.EOF):
		return nil
	default:
		return broken(err)
	}
}

// broken is why no more can be read: the messages are at their end, one of them ends early, or the client is gone.
func broken(err error) error {
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return answer.Invalid(answer.MalformedRequest, "request", "the message is truncated")
	case errors.Is(err, io.EOF):
		return io.EOF
	case status.Code(err) == codes.DeadlineExceeded:
		return &answer.Refusal{Code: codes.DeadlineExceeded, Reason: answer.DeadlineExceeded,
			Message: "deadline exceeded before the request was received"}
	}
	return &answer.Refusal{Code: codes.Canceled, Reason: answer.Canceled,
		Message: "the client canceled the call before the request was received: " + err.Error()}
}

// tooLong is the refusal of a message that is not even read.
func tooLong(bytes int64) *answer.Refusal {
	return answer.Invalid(answer.RequestTooLarge, "request", "the message has %d bytes; at most %d are allowed", bytes,
		intake.MaxBytes)
}
