package transport

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/retry"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// maxChunk is the length of the longest chunk of an image.
const maxChunk = 256 << 10

// ImageHeader says which image is sent.
type ImageHeader struct {
	// Shard of the image, and the replica that it is for.
	Shard, Replica uint64
	// Index of the checkpoint that it was taken behind, and the term of the entry there.
	Index, Term uint64
	// Estimate of its bytes, for whoever shows progress.
	Estimate uint64
	// Meta is what the store says of it.
	Meta []byte
}

// images are those under way.
type images struct {
	limiter             *rate.Limiter
	out, in             atomic.Int64
	bytesOut, bytesIn   atomic.Uint64
	doneOut, doneIn     atomic.Uint64
	failedOut, failedIn atomic.Uint64
}

// newSnapshotLimiter caps the network bandwidth of all outgoing Raft snapshots, with bursts of 50 ms.
func newSnapshotLimiter(bytesPerSecond int) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(bytesPerSecond), max(bytesPerSecond/20, maxChunk))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// SendImage sends an image to a node. It calls write with what takes the image's bytes, in pieces of any length, which it
// does not keep; a Write waits for its turn under the rate of all images, and fails when the image is refused or not needed, or the
// context ends. progress, if it is not nil, is told how many bytes have been sent so far. It returns nil when the node has installed
// the image or does not need it, ErrOverloaded when as many as allowed are being sent, and a [*Refusal] with the reason
// [Busy] when the node takes as many as it may.
func (t *Transport) SendImage(ctx context.Context, to uint64, h ImageHeader, write func(io.Writer) error, progress func(sent uint64)) error {
	if t.images.out.Add(1) > int64(t.limits.ImagesOut) {
		t.images.out.Add(-1)
		return ErrOverloaded
	}
	defer t.images.out.Add(-1)
	err := t.sendImage(ctx, to, h, write, progress)
	if err == nil {
		t.images.doneOut.Add(1)
	} else {
		t.images.failedOut.Add(1)
	}
	return err
}

// ImageRoom tells whether another image could be sent now. It spares who sends one its preparation, and promises nothing.
func (t *Transport) ImageRoom() bool { return t.images.out.Load() < int64(t.limits.ImagesOut) }

func (t *Transport) sendImage(ctx context.Context, to uint64, h ImageHeader, write func(io.Writer) error, progress func(sent uint64)) error {
	addr, ok := t.o.Resolve(to)
	if !ok {
		return ErrUnlinked
	}
	conn, err := t.connection(addr)
	if err != nil {
		return err
	}
	defer conn.release()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(t.ctx, func() { cancel(ErrClosed) })()
	stream, err := peerv1.NewPeerServiceClient(conn.conn).Image(ctx)
	if err != nil {
		return refusalOf(ctx, err)
	}
	w := &imageWriter{t: t, ctx: ctx, stream: stream, progress: progress}
	w.stall = time.AfterFunc(t.limits.ImageStall, func() {
		cancel(refuse(codes.Unavailable, Stalled, "node %d has accepted no Raft snapshot data of shard %d for %v", to,
			h.Shard, t.limits.ImageStall))
	})
	defer w.stall.Stop()
	header := &peerv1.ImageHeader{Hello: t.Self().proto(), To: to, Shard: h.Shard, Replica: h.Replica, Index: h.Index, Term: h.Term,
		EstimatedBytes: h.Estimate, Meta: h.Meta}
	if err := w.send(&peerv1.ImageRequest{Part: &peerv1.ImageRequest_Header{Header: header}}); err != nil {
		return err
	}
	err = write(w)
	if errors.Is(w.err, errNotNeeded) {
		return nil
	}
	if err == nil {
		err = w.err // it was not listened to
	}
	if err != nil {
		return err // what the writer said, or what w told it
	}
	if err := w.send(&peerv1.ImageRequest{Part: &peerv1.ImageRequest_End{End: &peerv1.ImageEnd{Bytes: w.sent}}}); errors.Is(err, errNotNeeded) {
		return nil
	} else if err != nil {
		return err
	}
	w.stall.Stop() // to install it may take long; a dead node is noticed by the connection
	_, err = stream.CloseAndRecv()
	return refusalOf(ctx, err)
}

// errNotNeeded ends the writing of an image whose receiver was content before its end.
var errNotNeeded = errors.New("the Raft snapshot is no longer needed")

// imageWriter sends what is written to it as chunks.
type imageWriter struct {
	t        *Transport
	ctx      context.Context
	stream   grpc.ClientStreamingClient[peerv1.ImageRequest, peerv1.ImageResponse]
	stall    *time.Timer
	progress func(uint64)
	sent     uint64
	err      error
}

// Write is of io.Writer.
func (w *imageWriter) Write(data []byte) (n int, err error) {
	for len(data) > 0 && w.err == nil {
		chunk := data[:min(len(data), maxChunk)]
		data = data[len(chunk):]
		if w.err = w.wait(w.t.images.limiter.ReserveN(time.Now(), len(chunk)).Delay()); w.err != nil {
			break
		}
		if w.send(&peerv1.ImageRequest{Part: &peerv1.ImageRequest_Chunk{Chunk: &peerv1.ImageChunk{
			Data: chunk, Crc32C: crc32.Checksum(chunk, castagnoli)}}}) != nil {
			break
		}
		n += len(chunk)
		w.sent += uint64(len(chunk))
		w.t.images.bytesOut.Add(uint64(len(chunk)))
		if w.progress != nil {
			w.progress(w.sent)
		}
	}
	return n, w.err
}

func (w *imageWriter) wait(d time.Duration) error {
	w.stall.Reset(w.t.limits.ImageStall + d)
	retry.Sleep(w.ctx, d)
	return context.Cause(w.ctx)
}

// send sends one message; its bytes are written before it returns or copied.
func (w *imageWriter) send(m *peerv1.ImageRequest) error {
	if err := w.stream.Send(m); err != nil {
		if errors.Is(err, io.EOF) { // the node has said why
			_, err = w.stream.CloseAndRecv()
		}
		if w.err = errNotNeeded; err != nil {
			w.err = refusalOf(w.ctx, err)
		}
	}
	return w.err
}

// Image is of peerv1.PeerServiceServer.
func (s service) Image(stream grpc.ClientStreamingServer[peerv1.ImageRequest, peerv1.ImageResponse]) error {
	t := s.t
	var first peerv1.ImageRequest
	if err := t.first(func() error { return stream.RecvMsg(&first) }); err != nil {
		return ended(err)
	}
	h := first.GetHeader()
	if h == nil {
		return refuse(codes.InvalidArgument, BadImage, "the Raft snapshot does not start with a header")
	}
	from, err := t.admit(h.GetHello())
	if err != nil {
		t.complain(h.GetHello(), err)
		return outcome(err)
	}
	if self := t.Self(); h.GetTo() != self.Node {
		return refuse(codes.FailedPrecondition, OtherNode,
			"the Raft snapshot of shard %d is for node %d, but this is %v", h.GetShard(), h.GetTo(), self)
	}
	if t.images.in.Add(1) > int64(t.limits.ImagesIn) {
		t.images.in.Add(-1)
		return refuse(codes.ResourceExhausted, Busy, "%v is already receiving %d Raft snapshots", t.Self(),
			t.limits.ImagesIn)
	}
	if !t.begin() {
		t.images.in.Add(-1)
		return outcome(ErrClosed)
	}
	// The receiver runs beside, because only the return of this function ends its reading.
	ctx, cancel := context.WithCancelCause(stream.Context())
	r := &imageReader{t: t, stream: stream, ctx: ctx}
	r.stall = time.AfterFunc(t.limits.ImageStall, func() {
		cancel(refuse(codes.Unavailable, Stalled, "received no Raft snapshot data of shard %d for %v", h.GetShard(),
			t.limits.ImageStall))
	})
	ended := make(chan error, 1)
	go func() {
		defer t.wg.Done()
		defer t.images.in.Add(-1)
		defer r.stall.Stop()
		err := t.o.Receiver.Image(ctx, from, ImageHeader{Shard: h.GetShard(), Replica: h.GetReplica(), Index: h.GetIndex(), Term: h.GetTerm(),
			Estimate: h.GetEstimatedBytes(), Meta: h.GetMeta()}, r.next)
		if err == nil {
			t.images.doneIn.Add(1)
		} else {
			t.images.failedIn.Add(1)
		}
		ended <- err
	}()
	select {
	case err = <-ended:
	case <-ctx.Done():
		err = context.Cause(ctx)
	case <-t.ctx.Done():
		err = ErrClosed
	}
	cancel(err)
	if err != nil {
		return outcome(err)
	}
	return stream.SendAndClose(&peerv1.ImageResponse{})
}

// imageReader hands the chunks of an image out.
type imageReader struct {
	t      *Transport
	ctx    context.Context
	stream grpc.ClientStreamingServer[peerv1.ImageRequest, peerv1.ImageResponse]
	stall  *time.Timer
	part   imagePart
	chunks int
	bytes  uint64
	err    error
}

func (r *imageReader) next() ([]byte, error) {
	if r.err != nil {
		return nil, r.err
	}
	r.stall.Reset(r.t.limits.ImageStall)
	var data []byte
	data, r.err = r.read()
	r.stall.Stop() // the receiver may take its time
	return data, r.err
}

func (r *imageReader) read() ([]byte, error) {
	err := r.stream.RecvMsg(&r.part)
	switch {
	case err != nil && errors.Is(context.Cause(r.ctx), context.Canceled),
		// gRPC may tell the reader of the end before it ends the context.
		status.Code(err) == codes.Canceled && context.Cause(r.ctx) == nil:
		return nil, refuse(codes.Canceled, GivenUp, "the sender aborted the Raft snapshot")
	case err != nil && context.Cause(r.ctx) != nil:
		return nil, context.Cause(r.ctx)
	case errors.Is(err, io.EOF):
		return nil, refuse(codes.DataLoss, BadImage, "Raft snapshot truncated after %d bytes", r.bytes)
	case err != nil:
		return nil, err
	}
	switch part := r.part.message.GetPart().(type) {
	case *peerv1.ImageRequest_Chunk:
		data := part.Chunk.GetData()
		if len(data) > maxChunk || len(data) == 0 {
			return nil, refuse(codes.InvalidArgument, BadImage, "chunk %d is %d bytes; must be 1 to %d", r.chunks,
				len(data), maxChunk)
		}
		if sum := crc32.Checksum(data, castagnoli); sum != part.Chunk.GetCrc32C() {
			return nil, refuse(codes.DataLoss, BadImage,
				"chunk %d at byte %d was corrupted in transit: checksum is %08x, expected %08x", r.chunks, r.bytes,
				sum, part.Chunk.GetCrc32C())
		}
		r.chunks++
		r.bytes += uint64(len(data))
		r.t.images.bytesIn.Add(uint64(len(data)))
		return data, nil
	case *peerv1.ImageRequest_End:
		if part.End.GetBytes() != r.bytes {
			return nil, refuse(codes.DataLoss, BadImage, "the Raft snapshot has %d bytes, but %d were received",
				part.End.GetBytes(), r.bytes)
		}
		return nil, io.EOF
	}
	return nil,
		refuse(codes.InvalidArgument, BadImage, "unexpected message in a Raft snapshot: %T", r.part.message.GetPart())
}
