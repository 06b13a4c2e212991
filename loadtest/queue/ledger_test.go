package queue

import (
	"errors"
	"strings"
	"testing"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// A step pulls or acknowledges some of the messages a and b of one key. A is a second copy of a, and x is corrupt.
func TestLedger(t *testing.T) {
	for history, want := range map[string]string{
		"pull:ab ack:ab":                 "",
		"pull:ab ack:a pull:b ack:b":     "",
		"pull:ab fail:ab pull:ab ack:ab": "",
		"pull:ab ack:ab late:a":          "",
		"pull:ab ack:ab pull:a":          "after a confirmed",
		"pull:ba ack:ab":                 "out of order",
		"pull:a pull:b ack:ab":           "out of order",
		"pull:a ack:a":                   "lost",
		"pull:ab ack:a fail:b":           "lost",
		"pull:abA ack:ab":                "stored twice",
		"pull:abx ack:ab":                "altered",
	} {
		l := newLedger(1, true)
		a, b := make([]byte, 32), make([]byte, 32)
		l.issue([]*pb.TopicMessage{{Data: a}, {Data: b}}, []int{0, 0})
		payloads := map[rune][]byte{'a': a, 'A': a, 'b': b, 'x': b[:31]}
		for step := range strings.FieldsSeq(history) {
			verb, ids, _ := strings.Cut(step, ":")
			var messages []*pb.Message
			for _, id := range ids {
				messages = append(messages, &pb.Message{Id: string(id), Key: "0", Data: payloads[id]})
			}
			switch verb {
			case "pull":
				l.deliver(l.now(), messages)
			case "late":
				l.deliver(0, messages)
			case "ack":
				_ = l.ack(messages, func() error { return nil })
			case "fail":
				_ = l.ack(messages, func() error { return errors.New("lease expired") })
			}
		}
		if r := l.close(); r.Found != min(len(want), 1) || want != "" && !strings.Contains(r.Violations[0], want) {
			t.Errorf("%s: got %q, want %q", history, r.Violations, want)
		}
	}
}
