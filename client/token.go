package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/certs"
)

// maxToken leaves room for other headers within a node's default limit.
const maxToken = 16 << 10

// bearer adds a token to each call.
type bearer struct {
	file string // empty for a fixed token

	mu     sync.Mutex
	header map[string]string
	readAt time.Time
}

func newBearer(token, file string) (*bearer, error) {
	b := &bearer{file: file}
	switch {
	case file == "":
		return b, b.set(token)
	case token != "":
		return nil, errors.New("both a token and a token file are set; use one")
	}
	if err := b.read(); err != nil {
		return nil, fmt.Errorf("token file: %w", err)
	}
	return b, nil
}

func (b *bearer) set(token string) error {
	invalid := func(r rune) bool { return r <= ' ' || r > '~' }
	if token = strings.TrimSpace(token); token == "" || len(token) > maxToken || strings.ContainsFunc(token, invalid) {
		return fmt.Errorf("a token must have 1 to %d printable ASCII characters and no spaces", maxToken)
	}
	b.header = map[string]string{"authorization": "Bearer " + token}
	return nil
}

func (b *bearer) read() error {
	b.readAt = time.Now()
	if info, err := os.Stat(b.file); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", b.file) // a pipe cannot be read again
	}
	f, err := os.Open(b.file)
	if err != nil {
		return err
	}
	defer f.Close()
	token, err := certs.ReadText(io.LimitReader(f, 2*maxToken))
	if err != nil {
		return err
	}
	return b.set(string(token))
}

// RequireTransportSecurity is false because GetRequestMetadata decides for each node, including discovered ones.
func (*bearer) RequireTransportSecurity() bool { return false }

func (b *bearer) GetRequestMetadata(ctx context.Context, uri ...string) (map[string]string, error) {
	request, _ := credentials.RequestInfoFromContext(ctx)
	if credentials.CheckSecurityLevel(request.AuthInfo, credentials.PrivacyAndIntegrity) != nil && !isLoopback(uri[0]) {
		return nil, status.Error(codes.Unauthenticated,
			"refusing to send the token without TLS to an address other than loopback; set the cluster's CA file")
	}
	return b.current(time.Second), nil
}

// current returns the header, after reading the file if the last read is maxAge old.
func (b *bearer) current(maxAge time.Duration) map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.file != "" && time.Since(b.readAt) >= maxAge {
		_ = b.read() // the previous token serves while the file is being replaced
	}
	return b.header
}

// isLoopback goes by the target and not the socket, which may lead to a local proxy.
func isLoopback(uri string) bool {
	u, err := url.Parse(uri)
	return err == nil && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())
}

// stream lets producers and subscriptions outlive a token whose file has been renewed.
func (b *bearer) stream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	header := b.current(0)
	stream, err := open(ctx, desc, conn, method, options...)
	if err != nil {
		return nil, err
	}
	return &bearerStream{stream, b, header}, nil
}

type bearerStream struct {
	grpc.ClientStream
	bearer *bearer
	header map[string]string // at the start of the stream
}

func (s *bearerStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if status.Code(err) == codes.Unauthenticated && !maps.Equal(s.header, s.bearer.current(0)) {
		return status.Error(codes.Unavailable, "the stream's token has been replaced; reconnect")
	}
	return err
}
