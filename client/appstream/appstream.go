// Package appstream is the client of AppService.StreamEvents.
package appstream

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Client sends requests in order over one stream. After a temporary failure it opens another and sends the unanswered
// requests again, so their events need ids or a batch id. That includes the end of a stream whose connection has left a
// node that is not ready. One goroutine may send while another receives.
type Client struct {
	Service appv1.AppServiceClient
	// RetryFor limits the retries for one response, and Timeout each attempt. Zero means no retries and no timeout.
	RetryFor, Timeout time.Duration
	// OnBreak, if set, is called after each temporary failure.
	OnBreak func()

	streamCtx context.Context
	cancel    context.CancelCauseFunc

	mu      sync.Mutex
	stream  appv1.AppService_StreamEventsClient // nil while disconnected
	pending []*appv1.SendEventsRequest          // oldest first
	written chan struct{}                       // closed when the latest write has ended
}

// Send queues a request without waiting. The caller bounds the number of unanswered requests.
func (c *Client) Send(request *appv1.SendEventsRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = append(c.pending, request)
	if c.stream != nil {
		c.write(request)
	}
}

// Receive returns the outcome of the oldest request. Call it once after each Send. It opens a stream if there is none,
// which lasts until ctx ends or the client is closed.
func (c *Client) Receive(ctx context.Context) (result *appv1.SendEventsResponse, err error) {
	err = rpcretry.Call(ctx, c.RetryFor, func() error {
		result, err = c.attempt(ctx)
		if c.OnBreak != nil && rpcretry.Temporary(err) {
			c.OnBreak()
		}
		return err
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = c.pending[1:]
	return result, err
}

// Close ends the stream. It must not run during Receive.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cancel != nil {
		c.cancel(nil)
	}
	c.stream = nil
}

func (c *Client) attempt(ctx context.Context) (_ *appv1.SendEventsResponse, err error) {
	if c.stream == nil {
		c.streamCtx, c.cancel = context.WithCancelCause(ctx)
	}
	if cancel := c.cancel; c.Timeout > 0 {
		expire := func() { cancel(status.Error(codes.DeadlineExceeded, "the node did not answer")) }
		defer time.AfterFunc(c.Timeout, expire).Stop()
	}
	response, err := c.receive()
	if errors.Is(err, io.EOF) {
		err = status.Error(codes.Unavailable, "the node ended the stream")
	}
	if err != nil {
		err = cmp.Or(context.Cause(c.streamCtx), err)
		c.Close()
	}
	return response.GetResult(), err
}

func (c *Client) receive() (*appv1.StreamEventsResponse, error) {
	if c.stream == nil {
		stream, err := c.Service.StreamEvents(c.streamCtx)
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		c.stream = stream
		for _, request := range c.pending {
			c.write(request)
		}
		c.mu.Unlock()
	}
	return c.stream.Recv()
}

// write sends a request after the earlier ones. It works in the background, because a node stops reading while its
// responses are not received.
func (c *Client) write(request *appv1.SendEventsRequest) {
	stream, previous, written := c.stream, c.written, make(chan struct{})
	c.written = written
	go func() {
		defer close(written)
		if previous != nil {
			<-previous
		}
		_ = stream.Send(&appv1.StreamEventsRequest{Batch: request}) // Recv returns the cause of a failure
	}()
}
