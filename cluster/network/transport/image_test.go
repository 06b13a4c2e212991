package transport

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

var header = ImageHeader{Shard: 5, Replica: 1<<32 | 2, Index: 1000, Term: 7, Estimate: 3 << 20, Meta: []byte("meta")}

// keep is an owner that keeps the image that it is given.
func keep(to *bytes.Buffer, got *ImageHeader) func(context.Context, Hello, ImageHeader, func() ([]byte, error)) error {
	return func(_ context.Context, _ Hello, h ImageHeader, next func() ([]byte, error)) error {
		*got = h
		for {
			chunk, err := next()
			if errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
			to.Write(chunk)
		}
	}
}

func content(n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(i * i >> 7)
	}
	return data
}

// TestImage: an image arrives whole, with its header, in the time that its rate allows; and progress is told.
func TestImage(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1), func(o *Options) { o.Limits.ImageRate = 4 << 20 })
	b := w.start(hello(2, 1))
	var got bytes.Buffer
	var gotHeader ImageHeader
	b.rec.onImage = keep(&got, &gotHeader)
	data := content(3<<20 + 17)
	var sent []uint64
	begin := time.Now()
	err := a.SendImage(t.Context(), 2, header, func(w io.Writer) error {
		buffer := make([]byte, 300<<10) // used again for each piece
		for rest := data; len(rest) > 0; {
			n := copy(buffer, rest)
			rest = rest[n:]
			if _, err := w.Write(buffer[:n]); err != nil {
				return err
			}
			clear(buffer)
		}
		return nil
	}, func(n uint64) { sent = append(sent, n) })
	took := time.Since(begin)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), data) {
		t.Errorf("%d bytes came, not those that were sent", got.Len())
	}
	if gotHeader.Shard != 5 || gotHeader.Replica != 1<<32|2 || gotHeader.Index != 1000 || gotHeader.Term != 7 || gotHeader.Estimate != 3<<20 || string(gotHeader.Meta) != "meta" {
		t.Errorf("the header came as %+v", gotHeader)
	}
	if len(sent) < 12 || sent[len(sent)-1] != uint64(len(data)) {
		t.Errorf("progress: %v", sent)
	}
	if took < 600*time.Millisecond || took > 20*time.Second { // 3 MiB at 4 MiB/s, less what passes at once
		t.Errorf("it took %v", took)
	}
}

// TestImagesThatFail: whoever is at fault, both sides hear the same, and the receiver never takes a part for the whole.
func TestImagesThatFail(t *testing.T) {
	write := func(n int) func(io.Writer) error {
		return func(w io.Writer) error { _, err := w.Write(content(n)); return err }
	}
	for _, test := range []struct {
		name    string
		send    func(a *node, ctx context.Context, begun <-chan struct{}) error
		receive func(ctx context.Context, next func() ([]byte, error)) error // nil reads to the end
		want    string                                                       // what the sender hears
		heard   string                                                       // what next says, at the beginning
	}{
		{"source fails", func(a *node, ctx context.Context, begun <-chan struct{}) error {
			return a.SendImage(ctx, 2, header, func(w io.Writer) error { _ = write(1 << 20)(w); <-begun; return errors.New("disk broken") }, nil)
		}, nil, "disk broken", "the sender aborted the Raft snapshot"},
		{"source lets go of an error", func(a *node, ctx context.Context, begun <-chan struct{}) error {
			return a.SendImage(ctx, 2, header, func(w io.Writer) error {
				for range 100 {
					_ = write(1 << 20)(w)
				}
				return nil
			}, nil)
		}, func(context.Context, func() ([]byte, error)) error {
			return refuse(codes.FailedPrecondition, "NOT_WANTED", "not wanted")
		}, "not wanted", ""},
		{"canceled", func(a *node, ctx context.Context, begun <-chan struct{}) error {
			ctx, cancel := context.WithCancel(ctx)
			return a.SendImage(ctx, 2, header, func(w io.Writer) error { _ = write(1 << 20)(w); <-begun; cancel(); return write(1 << 20)(w) }, nil)
		}, nil, "context canceled", "the sender aborted the Raft snapshot"},
		{"refused at the end", func(a *node, ctx context.Context, begun <-chan struct{}) error {
			return a.SendImage(ctx, 2, header, write(100), nil)
		},
			func(_ context.Context, next func() ([]byte, error)) error {
				for {
					if _, err := next(); err != nil {
						return refuse(codes.DataLoss, "DIGEST", "entry 7 has digest 1, not 2")
					}
				}
			}, "entry 7 has digest 1, not 2", ""},
		{"no address", func(a *node, ctx context.Context, begun <-chan struct{}) error {
			return a.SendImage(ctx, 9, header, write(100), nil)
		}, nil, ErrUnlinked.Error(), ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
			heard, begun := make(chan error, 1), make(chan struct{})
			b.rec.onImage = func(ctx context.Context, _ Hello, _ ImageHeader, next func() ([]byte, error)) error {
				close(begun)
				if test.receive != nil {
					return test.receive(ctx, next)
				}
				for {
					if _, err := next(); err != nil {
						heard <- err
						if errors.Is(err, io.EOF) {
							return nil
						}
						return err
					}
				}
			}
			err := test.send(a, t.Context(), begun)
			if err == nil || err.Error() != test.want {
				t.Errorf("the sender hears %v, want %s", err, test.want)
			}
			if test.heard != "" {
				if err := <-heard; !strings.HasPrefix(err.Error(), test.heard) {
					t.Errorf("the receiver hears %v, want %s", err, test.heard)
				}
			}
			if n := a.images.out.Load(); n != 0 {
				t.Errorf("%d images are under way", n)
			}
			b.rec.wait("no image", func() bool { return b.images.in.Load() == 0 })
		})
	}
}

// TestImageBounds: no more images at once than allowed, on either side, and one that does not move is given up.
func TestImageBounds(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1), func(o *Options) { o.Limits = Limits{ImagesOut: 2} })
	b := w.start(hello(2, 1), func(o *Options) { o.Limits = Limits{ImagesIn: 1, ImageStall: 300 * time.Millisecond} })
	var running atomic.Int64
	b.rec.onImage = func(_ context.Context, _ Hello, _ ImageHeader, next func() ([]byte, error)) error {
		running.Add(1)
		defer running.Add(-1)
		for {
			if _, err := next(); err != nil {
				return err
			}
		}
	}
	release := make(chan struct{})
	results := make(chan error, 2)
	go func() {
		results <- a.SendImage(t.Context(), 2, header, func(w io.Writer) error { _, _ = w.Write([]byte("x")); <-release; return nil }, nil)
	}()
	b.rec.wait("the first image", func() bool { return running.Load() == 1 })
	err := a.SendImage(t.Context(), 2, header, func(w io.Writer) error { return nil }, nil)
	var r *Refusal
	if !errors.As(err, &r) || r.Reason != Busy || r.Code != codes.ResourceExhausted ||
		r.Message != "node 2 is already receiving 1 Raft snapshots" {
		t.Errorf("the second is answered %v", err)
	}
	hang := make(chan struct{})
	go func() {
		results <- a.SendImage(t.Context(), 2, header, func(w io.Writer) error { <-hang; return nil }, nil)
	}()
	a.rec.wait("two", func() bool { return a.images.out.Load() == 2 })
	if err := a.SendImage(t.Context(), 2, header, nil, nil); !errors.Is(err, ErrOverloaded) {
		t.Errorf("a third at the sender: %v", err)
	}
	b.rec.wait("the first is given up", func() bool { return running.Load() == 0 })
	close(release)
	close(hang)
	stalled := 0
	for range 2 {
		err := <-results
		if errors.As(err, &r) && r.Reason == Stalled &&
			r.Message == "received no Raft snapshot data of shard 5 for 300ms" {
			stalled++
		}
	}
	if stalled != 1 {
		t.Errorf("%d images were given up as stalled, want 1", stalled)
	}
}

// TestImageNotNeeded: a receiver may be content before the end, and its sender stops then.
func TestImageNotNeeded(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	b.rec.onImage = func(_ context.Context, _ Hello, _ ImageHeader, next func() ([]byte, error)) error {
		_, err := next()
		return err
	}
	wrote := 0
	err := a.SendImage(t.Context(), 2, header, func(w io.Writer) error {
		for {
			n, err := w.Write(make([]byte, 1<<20))
			if wrote += n; err != nil {
				return err
			}
		}
	}, nil)
	if err != nil || wrote > 64<<20 {
		t.Errorf("after %d bytes: %v", wrote, err)
	}
}

// TestDamagedImages: what a stream does wrong is refused by name, and the receiver hears it too.
func TestDamagedImages(t *testing.T) {
	chunk := func(data string, crc uint32) *peerv1.ImageRequest {
		return &peerv1.ImageRequest{Part: &peerv1.ImageRequest_Chunk{Chunk: &peerv1.ImageChunk{Data: []byte(data), Crc32C: crc}}}
	}
	good := chunk("abc", crc32.Checksum([]byte("abc"), castagnoli))
	end := func(n uint64) *peerv1.ImageRequest {
		return &peerv1.ImageRequest{Part: &peerv1.ImageRequest_End{End: &peerv1.ImageEnd{Bytes: n}}}
	}
	head := func(to uint64, h Hello) *peerv1.ImageRequest {
		return &peerv1.ImageRequest{Part: &peerv1.ImageRequest_Header{Header: &peerv1.ImageHeader{Hello: h.proto(), To: to, Shard: 5}}}
	}
	stranger := hello(1, 1)
	stranger.ClusterName = "prod"
	for _, test := range []struct {
		name   string
		send   []*peerv1.ImageRequest
		want   string
		reason string
	}{
		{"flipped bit", []*peerv1.ImageRequest{head(2, hello(1, 1)), good, chunk("abd", good.GetChunk().Crc32C), end(6)},
			"chunk 1 at byte 3 was corrupted in transit: checksum is e2815b5c, expected 364b3fb7", BadImage},
		{"missing chunk", []*peerv1.ImageRequest{head(2, hello(1, 1)), good, end(6)},
			"the Raft snapshot has 6 bytes, but 3 were received", BadImage},
		{"no end", []*peerv1.ImageRequest{head(2, hello(1, 1)), good}, "Raft snapshot truncated after 3 bytes",
			BadImage},
		{"no header", []*peerv1.ImageRequest{good}, "the Raft snapshot does not start with a header", BadImage},
		{"empty chunk", []*peerv1.ImageRequest{head(2, hello(1, 1)), chunk("", 0)},
			"chunk 0 is 0 bytes; must be 1 to 262144", BadImage},
		{"long chunk", []*peerv1.ImageRequest{head(2, hello(1, 1)), chunk(strings.Repeat("x", maxChunk+1), 0)},
			"chunk 0 is 262145 bytes; must be 1 to 262144", BadImage},
		{"second header", []*peerv1.ImageRequest{head(2, hello(1, 1)), head(2, hello(1, 1))},
			"unexpected message in a Raft snapshot: *peerv1.ImageRequest_Header", BadImage},
		{"another node", []*peerv1.ImageRequest{head(3, hello(1, 1))},
			"the Raft snapshot of shard 5 is for node 3, but this is node 2", OtherNode},
		{"stranger", []*peerv1.ImageRequest{head(2, stranger)},
			`node 1 belongs to cluster "prod", but node 2 belongs to cluster "test"`, OtherCluster},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			b := w.start(hello(2, 1))
			var got bytes.Buffer
			var h ImageHeader
			whole := false
			b.rec.onImage = func(ctx context.Context, from Hello, head ImageHeader, next func() ([]byte, error)) error {
				err := keep(&got, &h)(ctx, from, head, next)
				whole = err == nil
				return err
			}
			conn, err := grpc.NewClient("passthrough:///"+b.o.Listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			stream, err := peerv1.NewPeerServiceClient(conn).Image(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range test.send {
				_ = stream.Send(m)
			}
			_, err = stream.CloseAndRecv()
			var r *Refusal
			if !errors.As(refusalOf(t.Context(), err), &r) || r.Message != test.want || r.Reason != test.reason {
				t.Errorf("refused with %v, want %s %s", err, test.reason, test.want)
			}
			b.rec.wait("no image", func() bool { return b.images.in.Load() == 0 })
			if whole {
				t.Error("the receiver took it for whole")
			}
		})
	}
}

// TestImageToADeadNode: a node that vanishes in the middle does not hold the sender.
func TestImageToADeadNode(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1), func(o *Options) { o.Limits.ImageStall = 500 * time.Millisecond })
	b := w.start(hello(2, 1))
	var got bytes.Buffer
	var h ImageHeader
	b.rec.onImage = keep(&got, &h)
	begin := time.Now()
	err := a.SendImage(t.Context(), 2, header, func(to io.Writer) error {
		for {
			if _, err := to.Write(content(1 << 20)); err != nil {
				return err
			}
			w.blackhole(1, 2)
			w.blackhole(2, 1)
		}
	}, nil)
	var r *Refusal
	if !errors.As(err, &r) || r.Reason != Stalled || time.Since(begin) > 20*time.Second {
		t.Errorf("after %v: %v", time.Since(begin), err)
	}
}

// TestImagePartsUseMemoryAgain: the parts of an image are read into the same memory, one by one, each as it was sent.
func TestImagePartsUseMemoryAgain(t *testing.T) {
	var part imagePart
	var first *byte
	for _, fill := range []byte{1, 2} {
		want := bytes.Repeat([]byte{fill}, maxChunk/int(fill))
		sent, err := codec{}.Marshal(&peerv1.ImageRequest{Part: &peerv1.ImageRequest_Chunk{Chunk: &peerv1.ImageChunk{Data: want}}})
		if err != nil {
			t.Fatal(err)
		}
		if err := (codec{}).Unmarshal(sent, &part); err != nil {
			t.Fatal(err)
		}
		if got := part.message.GetChunk().GetData(); !bytes.Equal(got, want) {
			t.Errorf("%d bytes came of %d", len(got), len(want))
		}
		if first == nil {
			first = &part.bytes[0]
		} else if first != &part.bytes[0] {
			t.Error("the second part has memory of its own")
		}
	}
}
