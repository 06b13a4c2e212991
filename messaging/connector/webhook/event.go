package webhook

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/messaging/connector/push"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// cloudEvent uses the structured mode, so that the signature covers the attributes too.
type cloudEvent struct {
	SpecVersion string    `json:"specversion"`
	ID          string    `json:"id"`
	Source      string    `json:"source"`
	Type        string    `json:"type"`
	Subject     string    `json:"subject,omitempty"`
	Time        time.Time `json:"time"`
	Headers     string    `json:"headers,omitempty"`
	ContentType string    `json:"datacontenttype,omitempty"`
	Data        any       `json:"data,omitempty"`
	Binary      []byte    `json:"data_base64,omitempty"`
}

func encodeEvent(stream string, m *pb.Message) ([]byte, error) {
	headers := url.Values{} // CloudEvents has no map type, and restricts attribute names
	for name, value := range m.GetHeaders() {
		headers.Set(name, value)
	}
	e := cloudEvent{SpecVersion: "1.0", ID: m.GetId(), Source: "/streams/" + stream, Time: m.GetTime().AsTime(),
		Type: cmp.Or(m.GetType(), "granary.message"), Subject: subjectOf(m), Headers: headers.Encode()}
	switch data := push.Payload(m); {
	case m.GetTombstone():
		e.Type = "granary.tombstone"
	case !utf8.Valid(data) || m.GetType() != "" && m.GetJson() == nil:
		e.ContentType, e.Binary = "application/octet-stream", data
	case m.GetType() != "", json.Valid(data) && bytes.IndexAny(bytes.TrimSpace(data), "{[") == 0:
		e.ContentType, e.Data = "application/json", json.RawMessage(data)
	default:
		e.ContentType, e.Data = "text/plain; charset=utf-8", string(data)
	}
	return json.Marshal(e)
}

// subjectOf names an actor instead of the outlet that has published for it.
func subjectOf(m *pb.Message) string {
	if outlet, ok := strings.CutPrefix(m.GetGrain(), app.OutletKind+"/"); ok {
		name, _, _ := strings.Cut(outlet, "/")
		return app.ActorGrain(name + "/" + m.GetKey())
	}
	return cmp.Or(m.GetGrain(), m.GetKey())
}
