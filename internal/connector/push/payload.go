package push

import (
	"encoding/json"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Payload returns the bytes of a topic message, the JSON of a kind's message, or nil for a tombstone.
func Payload(m *pb.Message) []byte {
	switch typed := m.GetJson().GetStructValue(); {
	case m.GetTombstone():
		return nil
	case typed != nil:
		data, _ := json.Marshal(typed.AsMap()) // AsMap returns only values that JSON can hold
		return data
	case len(m.GetData()) > 0:
		return m.GetData()
	}
	return []byte(m.GetJson().GetStringValue())
}
