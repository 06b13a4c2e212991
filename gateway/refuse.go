package gateway

import (
	"bytes"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
)

// maxRendered bounds the remembered responses. A full table starts over.
const maxRendered = 256

// rendered has the HTTP responses of an overloaded node, which must cost it far less than the calls that it serves.
var rendered struct {
	sync.Mutex
	responses map[renderedKey]*response
}

// renderedKey determines a refusal for overload.
type renderedKey struct {
	message, subject string
	retryAfter       time.Duration
}

// response is an [http.ResponseWriter] in memory.
type response struct {
	bytes.Buffer
	header http.Header
	status int
}

func (r *response) Header() http.Header    { return r.header }
func (r *response) WriteHeader(status int) { r.status = status }

func refuseOverloaded(w http.ResponseWriter, r *answer.Refusal) {
	res := renderOnce(r)
	maps.Copy(w.Header(), res.header)
	w.WriteHeader(res.status)
	_, _ = w.Write(res.Bytes())
}

func renderOnce(r *answer.Refusal) *response {
	key := renderedKey{message: r.Message, retryAfter: r.RetryAfter}
	if len(r.Metadata) > 0 {
		key.subject = r.Metadata[0]
	}
	rendered.Lock()
	defer rendered.Unlock()
	res := rendered.responses[key]
	if res != nil {
		return res
	}
	res = &response{header: http.Header{}}
	refuseStatus(res, r.Proto())
	if len(rendered.responses)%maxRendered == 0 {
		rendered.responses = map[renderedKey]*response{}
	}
	rendered.responses[key] = res
	return res
}
