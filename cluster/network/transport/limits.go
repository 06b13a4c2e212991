package transport

import (
	"fmt"
	"time"
)

// Limits of a transport. What is 0 has its default.
type Limits struct {
	// MaxMessage is the length of the longest input, request or answer, in bytes. 9 MiB.
	// A longer answer is sent as fragments if the peer accepts them.
	MaxMessage int
	// MaxRaft is the length of the longest message of Raft, in bytes. 16 MiB.
	// For a peer that accepts fragments the limit is frame.MaxFragmented.
	MaxRaft int
	// RaftQueue, InputQueue, RequestQueue and AnswerQueue are how many bytes of each class wait for one peer at most. 32 MiB of Raft,
	// 16 MiB of each other; none may be less than the longest message.
	RaftQueue, InputQueue, RequestQueue, AnswerQueue int
	// Window is how many bytes of a stream may be under way without having been read. 1 MiB.
	Window int
	// DialTimeout is for a link from dialing to the peer's hello. 2 s.
	DialTimeout time.Duration
	// PingEvery is how long nothing may show that the peer of a link is there before it is asked, and PingTimeout how long it may
	// take to answer before the link is cut. 500 ms and 1.5 s: a dead peer is noticed within their sum.
	PingEvery, PingTimeout time.Duration
	// BackoffMin and BackoffMax are how long is waited before a peer is dialed again; doubled each time, with jitter. 50 ms
	// and 1 s.
	BackoffMin, BackoffMax time.Duration
	// BackoffRefused is the same after a peer has refused, or was refused. 5 s.
	BackoffRefused time.Duration
	// ImageRate is how many bytes of images a node sends in a second, all of them together. 64 MiB.
	ImageRate int
	// ImagesOut and ImagesIn are how many images a node sends and takes at once. 1 and 1.
	ImagesOut, ImagesIn int
	// ImageStall is how long nothing may move of an image before it is given up. 30 s.
	ImageStall time.Duration
}

// margin is what a frame may be longer than its longest message: what else goes with it.
const margin = 2 << 20

func (l *Limits) fill() error {
	positive := true
	number := func(n *int, otherwise int) {
		if *n == 0 {
			*n = otherwise
		}
		positive = positive && *n > 0
	}
	span := func(d *time.Duration, otherwise time.Duration) {
		if *d == 0 {
			*d = otherwise
		}
		positive = positive && *d > 0
	}
	number(&l.MaxMessage, 9<<20)
	number(&l.MaxRaft, 16<<20)
	number(&l.RaftQueue, max(32<<20, l.MaxRaft+1<<20))
	number(&l.InputQueue, max(16<<20, l.MaxMessage+1<<20))
	number(&l.RequestQueue, max(16<<20, l.MaxMessage+1<<20))
	number(&l.AnswerQueue, max(16<<20, l.MaxMessage+1<<20))
	number(&l.Window, 1<<20)
	span(&l.DialTimeout, 2*time.Second)
	span(&l.PingEvery, 500*time.Millisecond)
	span(&l.PingTimeout, 1500*time.Millisecond)
	span(&l.BackoffMin, 50*time.Millisecond)
	span(&l.BackoffMax, time.Second)
	span(&l.BackoffRefused, 5*time.Second)
	number(&l.ImageRate, 64<<20)
	number(&l.ImagesOut, 1)
	number(&l.ImagesIn, 1)
	span(&l.ImageStall, 30*time.Second)
	switch {
	case !positive:
		return fmt.Errorf("transport: negative limit: %+v", *l)
	case l.RaftQueue <= l.MaxRaft:
		return fmt.Errorf("transport: a queue of %d bytes cannot hold a Raft message of %d bytes", l.RaftQueue,
			l.MaxRaft)
	case min(l.InputQueue, l.RequestQueue, l.AnswerQueue) <= l.MaxMessage:
		return fmt.Errorf("transport: a queue of %d bytes cannot hold a message of %d bytes",
			min(l.InputQueue, l.RequestQueue, l.AnswerQueue), l.MaxMessage)
	case l.BackoffMin > l.BackoffMax:
		return fmt.Errorf("transport: minimum dial backoff %v exceeds the maximum %v", l.BackoffMin, l.BackoffMax)
	case l.Window < 64<<10 || l.Window > 1<<30:
		return fmt.Errorf("transport: a window of %d bytes is not between 64 KiB and 1 GiB", l.Window)
	}
	return nil
}
