package judge

import (
	"cmp"
	"fmt"
)

// QueueMessage is the Nth message of a key, from 1.
type QueueMessage struct {
	Key string
	N   uint64
}

// QueuePull is a batch that a consumer received. Start and End order all calls of a history.
type QueuePull struct {
	Start, End int64
	Messages   []QueueMessage
	IDs        []string
}

// QueueAck is an acknowledgement that succeeded or whose outcome is unknown.
type QueueAck struct {
	Start, End int64
	Messages   []QueueMessage
	Confirmed  bool
}

// QueueHistory is what the consumers of a drained subscription saw. They acknowledge each key in order if Ordered.
type QueueHistory struct {
	Ordered bool
	// Expected has the messages that were published and not dead-lettered.
	Expected []QueueMessage
	Pulls    []QueuePull
	Acks     []QueueAck
}

// Check returns the first loss, duplicate, redelivery after a confirmed acknowledgement, or break of key order.
func (h *QueueHistory) Check() error {
	attempted, confirmed := map[QueueMessage]int64{}, map[QueueMessage]int64{}
	for _, ack := range h.Acks {
		for _, m := range ack.Messages {
			if first, ok := attempted[m]; !ok || ack.Start < first {
				attempted[m] = ack.Start
			}
			if first, ok := confirmed[m]; ack.Confirmed && (!ok || ack.End < first) {
				confirmed[m] = ack.End
			}
		}
	}
	ids, owners := map[QueueMessage]string{}, map[string]QueueMessage{}
	for _, pull := range h.Pulls {
		inBatch := map[QueueMessage]bool{}
		for i, m := range pull.Messages {
			id, previous := pull.IDs[i], QueueMessage{m.Key, m.N - 1}
			if at, ok := confirmed[m]; ok && at < pull.Start {
				return fmt.Errorf("%v was redelivered after a confirmed ack", m)
			}
			if inBatch[m] || cmp.Or(ids[m], id) != id || cmp.Or(owners[id], m) != m {
				return fmt.Errorf("%v is a duplicate, or its id %s is not stable and unique", m, id)
			}
			if at, ok := attempted[previous]; h.Ordered && m.N > 1 && !inBatch[previous] && (!ok || at > pull.End) {
				return fmt.Errorf("%v overtook %v", m, previous)
			}
			inBatch[m], ids[m], owners[id] = true, id, m
		}
	}
	for _, m := range h.Expected {
		if _, ok := attempted[m]; !ok {
			return fmt.Errorf("%v was lost: no consumer acknowledged it", m)
		}
	}
	return nil
}
