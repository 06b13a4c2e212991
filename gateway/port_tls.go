package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/granary-dev/granary/cluster/routing/answer"
)

const (
	// handshakeRecord is the first byte of every TLS connection.
	handshakeRecord   = 0x16
	reasonTLSRequired = "TLS_REQUIRED"
)

// useTLS makes the port terminate TLS, and web serve HTTP/2 and see the connection state.
func (p *port) useTLS(config *tls.Config, allowPlaintext bool, web *http.Server) {
	if config == nil {
		return
	}
	p.tls, p.requireTLS = withALPN(config), !allowPlaintext
	web.Protocols = new(http.Protocols)
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetUnencryptedHTTP2(true) // the port has already decrypted it
	web.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: p.limits.Streams, WriteByteTimeout: p.limits.SendTimeout}
	type connKey struct{}
	web.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}
	next := web.Handler
	web.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*secureConn); ok {
			r.TLS = &c.state
		} else if p.requireTLS {
			refusal := answer.Refusal{Code: codes.Unauthenticated, Reason: reasonTLSRequired,
				Message: "this node requires TLS; connect with the cluster's CA certificate, or use https://"}
			_ = errorWriter.Write(w, r, connectStatus(refusal.Proto())) // as gRPC or JSON, like the request
			return
		}
		next.ServeHTTP(w, r)
	})
}

func withALPN(config *tls.Config) *tls.Config {
	if config == nil {
		return nil
	}
	c := config.Clone()
	c.NextProtos = []string{"h2", "http/1.1"}
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (chosen *tls.Config, err error) {
		hello.Conn.(*conn).web = slices.Contains(hello.SupportedProtos, "http/1.1")
		if config.GetConfigForClient != nil {
			chosen, err = config.GetConfigForClient(hello)
		}
		return withALPN(chosen), err
	}
	return c
}

// sniffTLS completes a handshake and passes the connection to the server for its protocol.
func (p *port) sniffTLS(c *conn) {
	_ = c.SetDeadline(time.Now().Add(p.limits.HeaderTimeout))
	if p.tls == nil {
		_, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\nthis node does not use TLS\n")
		p.abort(c, errors.New("this node has no certificates"))
		return
	}
	t := tls.Server(c, p.tls)
	if err := t.Handshake(); err != nil {
		p.abort(c, err)
		return
	}
	s := &secureConn{Conn: t, state: t.ConnectionState()}
	var isGRPC bool
	if s.state.NegotiatedProtocol == "h2" {
		_ = c.SetDeadline(time.Now().Add(p.limits.SniffTimeout))
		var err error
		isGRPC, err = sniffHTTP2(t, &s.ahead, p.limits)
		if errors.Is(err, os.ErrDeadlineExceeded) && !c.web {
			isGRPC = true // gRPC clients connect before they have a request; a browser that does will reconnect
		} else if err != nil {
			_ = c.Close()
			return
		}
	}
	_ = c.SetDeadline(time.Time{})
	if chain := s.state.PeerCertificates; len(chain) > 0 {
		// Closing, unlike a refusal, makes the client reconnect with its renewed certificate.
		s.expiry = time.AfterFunc(time.Until(chain[0].NotAfter), func() { _ = c.Close() })
	}
	if isGRPC {
		p.serveGRPC(c, s)
	} else {
		p.http1.let(s)
	}
}

// abort ends a failed handshake. Closing with unread input would reset the connection and discard the alert.
func (p *port) abort(c *conn, err error) {
	p.log.Debug("TLS handshake failed", "from", c.RemoteAddr(), "err", err)
	p.metrics.cutConnections.Inc()
	_ = c.SetReadDeadline(time.Now().Add(time.Second))
	_, _ = io.CopyN(io.Discard, c, maxSniffed)
	_ = c.Close()
}

// secureConn is a decrypted connection.
type secureConn struct {
	net.Conn
	state  tls.ConnectionState
	ahead  bytes.Buffer
	expiry *time.Timer // nil without a client certificate
}

func (c *secureConn) Read(b []byte) (int, error) {
	if c.ahead.Len() > 0 {
		return c.ahead.Read(b)
	}
	c.ahead = bytes.Buffer{}
	return c.Conn.Read(b)
}

func (c *secureConn) Close() error {
	if c.expiry != nil {
		c.expiry.Stop()
	}
	return c.Conn.Close()
}

// portCredentials reports the port's handshake to gRPC.
type portCredentials struct {
	credentials.TransportCredentials
}

func newPortCredentials() portCredentials { return portCredentials{insecure.NewCredentials()} }

func (portCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	s, ok := c.(*secureConn)
	if !ok {
		return c, nil, nil
	}
	info := credentials.TLSInfo{State: s.state}
	info.SecurityLevel = credentials.PrivacyAndIntegrity
	return c, info, nil
}
