package gateway

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http"
	"time"
)

type retireAtKey struct{}

// limitConnectionAge makes a server close each connection after the first response beyond the given age, as gRPC's
// MaxConnectionAge does. The age varies by a tenth, so that clients do not all reconnect at once.
func limitConnectionAge(s *http.Server, age time.Duration) {
	if age <= 0 {
		return
	}
	next, connContext := s.Handler, s.ConnContext
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if connContext != nil {
			ctx = connContext(ctx, c)
		}
		return context.WithValue(ctx, retireAtKey{}, time.Now().Add(age-age/10+rand.N(age/5+1)))
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if at, ok := r.Context().Value(retireAtKey{}).(time.Time); ok && time.Now().After(at) {
			w.Header().Set("Connection", "close") // HTTP/2 turns this into GOAWAY
		}
		next.ServeHTTP(w, r)
	})
}
