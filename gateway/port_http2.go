package gateway

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// maxSniffed bounds the input before a server is chosen, besides headers. Flow control allows 64 KiB of bodies.
const maxSniffed = 256 << 10

// sniffHTTP2 reports whether the first request of a connection is gRPC, and leaves in read what the chosen server must
// read again. Choosing per connection keeps gRPC on its native transport.
func sniffHTTP2(c io.ReadWriter, read *bytes.Buffer, l Limits) (isGRPC bool, err error) {
	const defaultFrameSize, defaultTableSize = 16 << 10, 4 << 10
	in := io.TeeReader(io.LimitReader(c, int64(maxSniffed+l.HeaderBytes)), read)
	if _, err := io.CopyN(io.Discard, in, int64(len(preface))); err != nil {
		return false, err
	}
	if read.String() != preface {
		return false, errors.New("invalid HTTP/2 preface")
	}
	framer := http2.NewFramer(c, in)
	framer.SetMaxReadFrameSize(defaultFrameSize)
	framer.ReadMetaHeaders, framer.MaxHeaderListSize = hpack.NewDecoder(defaultTableSize, nil), uint32(l.HeaderBytes)
	// gRPC clients wait for the server's settings before their first request.
	err = framer.WriteSettings(
		http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: uint32(l.Streams)},
		http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: uint32(l.HeaderBytes)})
	for requested, acknowledged := false, false; err == nil && !(requested && acknowledged); {
		start := read.Len()
		var frame http2.Frame
		frame, err = framer.ReadFrame()
		switch f := frame.(type) {
		case *http2.SettingsFrame:
			if f.IsAck() {
				acknowledged = true
				read.Truncate(start) // net/http refuses an acknowledgement of settings that it did not send
			}
		case *http2.MetaHeadersFrame:
			if !requested && err == nil {
				requested, isGRPC = true, slices.ContainsFunc(f.Fields, isGRPCContentType)
			}
		}
	}
	return isGRPC, err
}

func isGRPCContentType(f hpack.HeaderField) bool {
	return f.Name == "content-type" && strings.HasPrefix(f.Value, "application/grpc")
}
