package gateway

import (
	"context"
	"errors"
	"io"
	"mime"
	"net/http"
	"os"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/internal/excerpt"
)

// canonicalContentType reduces Content-Type to the bare media type. Connect selects a codec by the whole header, and
// has a lenient one of its own for "application/json; charset=utf-8".
func canonicalContentType(h http.Header) *answer.Refusal {
	media, params, err := mime.ParseMediaType(h.Get("Content-Type"))
	if err != nil || media != "application/json" && media != "application/proto" {
		return &answer.Refusal{Code: codes.InvalidArgument, Reason: answer.UnsupportedContent,
			Message: "the request needs the header Content-Type: application/json (or application/proto)"}
	}
	switch charset := params["charset"]; strings.ToLower(charset) {
	case "", "utf-8", "utf8", "us-ascii":
		h.Set("Content-Type", media)
		return nil
	default:
		return answer.Invalid(answer.UnsupportedContent, "Content-Type",
			"charset %q is not supported; use utf-8", excerpt.Of(charset))
	}
}

// readBody returns the decompressed body of a request. The size limit applies before and after decompression.
func readBody(w http.ResponseWriter, r *http.Request) (body []byte, refusal *answer.Refusal) {
	defer func() {
		if refusal != nil {
			w.Header().Set("Connection", "close") // the rest of the body is not read
		}
	}()
	if r.ContentLength > intake.MaxBytes {
		return nil, tooLarge()
	}
	var err error
	switch coding := r.Header.Get("Content-Encoding"); strings.ToLower(coding) {
	case "", "identity":
		body, err = readAll(r)
	case "gzip", "x-gzip":
		if r.ContentLength == 0 { // a Connect client may leave an empty message uncompressed
			return nil, nil
		}
		raw := http.MaxBytesReader(nil, r.Body, intake.MaxBytes)
		body, err = decompress(encoding.GetCompressor(gzip.Name), raw, intake.MaxBytes)
	default:
		w.Header().Set("Accept-Encoding", gzip.Name)
		return nil, answer.InvalidCode(codes.Unimplemented, answer.UnsupportedContent, "Content-Encoding",
			"%q is not supported; use gzip or no compression", excerpt.Of(coding))
	}
	if err != nil {
		return nil, unreadable("body", err)
	}
	return body, nil
}

// maxPreallocated bounds the memory that a client can take by announcing a body.
const maxPreallocated = 16 << 10

// readAll reads a body that is not compressed.
func readAll(r *http.Request) ([]byte, error) {
	if r.ContentLength <= 0 || r.ContentLength > maxPreallocated {
		return io.ReadAll(http.MaxBytesReader(nil, r.Body, intake.MaxBytes))
	}
	body := make([]byte, r.ContentLength)
	_, err := io.ReadFull(r.Body, body) // the last read also reaches the end, so net/http notices a client that leaves
	return body, err
}

// decompress stops at limit bytes of output, so that a small request cannot use much memory or CPU.
func decompress(c encoding.Compressor, compressed io.Reader, limit int64) ([]byte, error) {
	r, err := c.Decompress(compressed)
	if err != nil {
		return nil, err
	}
	if closer, ok := r.(io.Closer); ok {
		defer closer.Close() // returns the decompressor to its pool
	}
	return io.ReadAll(http.MaxBytesReader(nil, io.NopCloser(r), limit))
}

// unreadable converts an error from reading or decompressing a request.
func unreadable(field string, err error) *answer.Refusal {
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return tooLarge()
	case errors.Is(err, os.ErrDeadlineExceeded):
		return answer.Routing(context.DeadlineExceeded)
	}
	return answer.Invalid(answer.MalformedRequest, field, "truncated or corrupt: %v", err)
}
