package client

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// callsPerMessage keeps a message of the largest calls within the node's limit.
const callsPerMessage = 128

// callStream is one Multiplex stream. It ends once it is retired and its calls are answered.
type callStream struct {
	stream     granaryv1.MultiplexService_MultiplexClient
	generation int64 // of the connection when the stream was opened
	maxCalls   int
	wake       chan struct{} // to the sender
	retired    chan struct{}
	channels   sync.Pool // of empty ones for outcomes

	mu      sync.Mutex
	closed  bool // retired is closed
	lastID  uint64
	unsent  []*granaryv1.Call
	waiting map[uint64]chan outcome // includes canceled calls, which the node counts until it answers them
}

type outcome struct {
	response []byte
	sent     bool
	err      error
}

func openCallStream(conn *grpc.ClientConn, generation int64) (*callStream, error) {
	stream, err := granaryv1.NewMultiplexServiceClient(conn).Multiplex(context.Background())
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&granaryv1.MultiplexRequest{}) // Recv returns the cause of a failure
	first, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	s := &callStream{
		stream: stream, maxCalls: int(first.GetMaxCalls()), wake: make(chan struct{}, 1), retired: make(chan struct{}),
		waiting: map[uint64]chan outcome{}, generation: generation,
		channels: sync.Pool{New: func() any { return make(chan outcome, 1) }},
	}
	go s.send()
	go s.receive()
	return s, nil
}

// call waits for the outcome of a call. If sent is false, the node has not seen it.
func (s *callStream) call(ctx context.Context, c *granaryv1.Call) (response []byte, sent bool, err error) {
	done := s.channels.Get().(chan outcome)
	s.mu.Lock()
	if s.closed || len(s.waiting) >= s.maxCalls {
		s.mu.Unlock()
		return nil, false, nil
	}
	s.lastID++
	c.Id, s.waiting[s.lastID], s.unsent = s.lastID, done, append(s.unsent, c)
	s.mu.Unlock()
	s.poke()
	select {
	case o := <-done:
		s.channels.Put(done)                         // not after a cancellation, when the outcome may still arrive
		if status.Code(o.err) == codes.Unavailable { // the connection may have moved to a better node
			s.retire()
		}
		return o.response, o.sent, o.err
	case <-ctx.Done():
		s.cancel(c)
		return nil, true, status.FromContextError(ctx.Err()).Err()
	}
}

func (s *callStream) cancel(c *granaryv1.Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.unsent, c); i >= 0 {
		s.unsent = slices.Delete(s.unsent, i, i+1)
		delete(s.waiting, c.GetId())
	} else if s.waiting[c.GetId()] != nil {
		s.unsent = append(s.unsent, &granaryv1.Call{Id: c.GetId(), Method: granaryv1.CallMethod_CALL_METHOD_CANCEL})
	}
	s.poke()
}

func (s *callStream) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting) >= callsBeforeStream
}

// retire refuses further calls.
func (s *callStream) retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.closed = true
		close(s.retired)
	}
	s.poke()
}

func (s *callStream) poke() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *callStream) send() {
	for range s.wake {
		calls, done := s.collect()
		if done {
			_ = s.stream.CloseSend() // never fails
			return
		}
		if len(calls) > 0 && s.stream.Send(&granaryv1.MultiplexRequest{Calls: calls}) != nil {
			return // the receiver gets the cause
		}
	}
}

// collect takes the calls for one message, or reports that there will be no more.
func (s *callStream) collect() (calls []*granaryv1.Call, done bool) {
	runtime.Gosched() // callers that were answered together are about to call again
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.unsent), callsPerMessage)
	calls, s.unsent = s.unsent[:n:n], append([]*granaryv1.Call(nil), s.unsent[n:]...)
	if len(s.unsent) > 0 {
		s.poke()
	}
	return calls, s.closed && len(s.waiting) == 0
}

func (s *callStream) receive() {
	for {
		res, err := s.stream.Recv()
		if err != nil {
			s.fail(err)
			return
		}
		s.mu.Lock()
		for _, r := range res.GetResults() {
			s.finish(r.GetId(), outcome{response: r.GetResponse(), sent: true, err: status.ErrorProto(r.GetStatus())})
		}
		if s.closed {
			s.poke()
		}
		s.mu.Unlock()
	}
}

// finish passes an outcome to its caller. The caller of finish holds mu.
func (s *callStream) finish(id uint64, o outcome) {
	if done := s.waiting[id]; done != nil {
		delete(s.waiting, id)
		done <- o
	}
}

// fail ends the calls of a stream that has ended.
func (s *callStream) fail(err error) {
	if errors.Is(err, io.EOF) {
		err = status.Error(codes.Unavailable, "the stream ended before the call was answered")
	}
	s.retire()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.unsent {
		if c.GetMethod() != granaryv1.CallMethod_CALL_METHOD_CANCEL {
			s.finish(c.GetId(), outcome{})
		}
	}
	s.unsent = nil
	for id := range s.waiting {
		s.finish(id, outcome{sent: true, err: err})
	}
	s.poke()
}
