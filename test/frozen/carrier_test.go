package frozen

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/granary-dev/granary/messaging/connector/endpoint"
	"github.com/granary-dev/granary/test/testkit/people"
)

// carrier is the API that the scenario's actors call. It fails the requests whose ids start with "waiting", until it
// gets one with the id "open". Its response has the request, and the ids that it has served.
type carrier struct {
	people.Bank // for the rest of a node's connectors

	mu     sync.Mutex
	served map[string]bool
}

func newCarrier() *carrier { return &carrier{served: map[string]bool{}} }

func (c *carrier) respond(id, method, target string, header http.Header, body []byte) endpoint.Response {
	c.mu.Lock()
	defer c.mu.Unlock()
	if strings.HasPrefix(id, "waiting") && !c.served["open"] {
		return endpoint.Response{Status: http.StatusInternalServerError}
	}
	c.served[id] = true
	request := fmt.Sprintf("%s %s %s %s", method, target, header.Get("Carrier-Version"), body)
	echo := object{"request": request, "served": slices.Sorted(maps.Keys(c.served))}
	return endpoint.Response{Status: http.StatusOK, Body: encode(echo)}
}

// Endpoints gives the working tree a client without sockets, because the frozen URL may now be another program's.
func (c *carrier) Endpoints() endpoint.Client { return c }

func (c *carrier) Do(_ context.Context, r endpoint.Request) (endpoint.Response, error) {
	return c.respond(r.ID, r.Method, "/"+strings.Join(r.Path, "/")+"?"+r.Query, r.Header, r.Body), nil
}

// serve returns the URL of a server for a release. That never answers the id "interrupted".
func (c *carrier) serve(t *testing.T) (url string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get("Idempotency-Key")
		body, err := io.ReadAll(r.Body)
		if err != nil || id == "interrupted" {
			<-r.Context().Done()
			return
		}
		response := c.respond(id, r.Method, r.RequestURI, r.Header, body)
		w.WriteHeader(response.Status)
		_, _ = w.Write(response.Body) // the node repeats the request
	}))
	t.Cleanup(server.Close)
	return server.URL
}
