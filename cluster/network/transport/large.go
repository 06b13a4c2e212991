package transport

import "github.com/granary-dev/granary/cluster/network/transport/frame"

// largeAnswer sends an answer longer than Limits.MaxMessage, such as a large grain's state, as fragments.
func (t *Transport) largeAnswer(to, id uint64, data []byte) error {
	p := t.peer(to)
	if p == nil {
		return ErrUnlinked
	}
	fits := true
	err := p.send(frame.Answers, len(data), func(q *frame.Queue) bool {
		fits = q.CanFragment(len(data))
		return q.LargeAnswer(frame.Call{ID: id, Data: data})
	})
	if !fits {
		return ErrTooLarge
	}
	return err
}
