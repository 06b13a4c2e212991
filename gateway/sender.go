package gateway

import (
	"runtime/debug"
	"time"

	"google.golang.org/grpc"
)

// runSender returns the status of a stream's sending loop, or cuts the stream when the client leaves a response unread
// for too long. The loop has its own goroutine, because only returning to gRPC interrupts a blocked send.
func (pub *publisher) runSender(srv grpc.ServerStream, name, items string, loop func(respond func(any) error) error,
) error {
	done, stalled := make(chan error, 1), time.NewTimer(pub.limits.SendTimeout)
	stalled.Stop()
	respond := func(response any) error {
		stalled.Reset(pub.limits.SendTimeout)
		defer stalled.Stop()
		return srv.SendMsg(response)
	}
	pub.life.Go(func() { done <- pub.recovered(func() error { return loop(respond) }) })
	select {
	case err := <-done:
		return err
	case <-stalled.C:
		return pub.port.cutSlowReader(srv.Context(), name, items)
	}
}

// recovered turns a panic on a goroutine of a stream into the stream's status.
func (pub *publisher) recovered(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			pub.log.Error("bug: a stream panicked and was closed", "panic", p, "stack", string(debug.Stack()))
			err = bug()
		}
	}()
	return f()
}
