package gateway

import (
	"bytes"
	"io"
	"strings"
	"testing"
)

// The chosen server must see the client's bytes, less the 9-byte acknowledgement frames.
func FuzzSniffHTTP2(f *testing.F) {
	const (
		settings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		ack      = "\x00\x00\x00\x04\x01\x00\x00\x00\x00"
		get      = "\x00\x00\x03\x01\x05\x00\x00\x00\x01\x82\x87\x84"
	)
	f.Add(settings + ack + get)
	f.Add(settings + get + ack + "rest")
	f.Fuzz(func(t *testing.T, frames string) {
		var read bytes.Buffer
		in := strings.NewReader(preface + frames)
		_, err := sniffHTTP2(struct {
			io.Reader
			io.Writer
		}{in, io.Discard}, &read, Limits{Streams: 1, HeaderBytes: 1 << 10})
		dropped := int(in.Size()) - in.Len() - read.Len()
		if dropped%len(ack) != 0 || err == nil && dropped == 0 {
			t.Errorf("dropped %d bytes: %v", dropped, err)
		}
	})
}
