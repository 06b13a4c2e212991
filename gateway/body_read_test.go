package gateway

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/test/testkit"
)

// net/http watches the connection only once the body has been read to its end.
func TestReadBodyLetsTheServerNoticeAClientThatLeaves(t *testing.T) {
	for _, c := range []struct{ announced, sent int }{
		{100, 100}, {100, 99}, {100, 0}, {maxPreallocated, maxPreallocated}, {maxPreallocated + 1, maxPreallocated + 1},
	} {
		done := make(chan struct{})
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer close(done)
			body, refusal := readBody(w, r)
			if complete := c.sent == c.announced; complete != (refusal == nil) || complete && len(body) != c.sent {
				t.Errorf("%+v: %d bytes, refusal %v", c, len(body), refusal)
			}
			select {
			case <-r.Context().Done():
			case <-time.After(testkit.Timeout):
				t.Errorf("%+v: the request was not canceled", c)
			}
		}))
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", s.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", c.announced,
			strings.Repeat("x", c.sent))
		_ = conn.Close()
		<-done
		s.Close()
	}
}
