package cloudevents

import (
	"net/http"
	"strings"
)

// Data is the JSON object that an event carries, with the attributes that identify the event.
type Data struct {
	Source, ID string
	// JSON is the text as it was sent.
	JSON string
}

// IsHTTP reports whether the headers of a request announce CloudEvents, in any mode.
func IsHTTP(header http.Header) bool {
	return header.Get(headerPrefix+"Specversion") != "" || header.Get(headerPrefix+"Id") != "" ||
		strings.HasPrefix(strings.ToLower(header.Get("Content-Type")), "application/cloudevents")
}

// DataFromHTTP is like [FromHTTP] for events that are not addressed to a grain: they need no subject, and their data
// must be a JSON object, whose numbers may have any size.
func DataFromHTTP(header http.Header, body []byte, most int) (data []Data, batched bool, err error) {
	events, batched, err := mode{verbatim: true}.fromHTTP(header, body, most)
	for _, d := range events {
		data = append(data, Data{Source: d.event.Source, ID: d.event.Id, JSON: string(d.dataText)})
	}
	return data, batched, err
}

// mode selects between [FromHTTP] and [DataFromHTTP].
type mode struct{ verbatim bool }
