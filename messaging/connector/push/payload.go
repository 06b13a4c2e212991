package push

import (
	"encoding/json"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Payload returns the bytes of a topic message, the JSON of a kind's message, or nil for a tombstone.
func Payload(m *pb.Message) []byte {
	switch {
	case m.GetTombstone():
		return nil
	case m.GetType() != "" && m.GetJson() != nil: // not an object for some well-known types
		data, _ := json.Marshal(m.GetJson().AsInterface()) // AsInterface returns only values that JSON can hold
		return data
	case len(m.GetData()) > 0:
		return m.GetData()
	}
	return []byte(m.GetJson().GetStringValue())
}
