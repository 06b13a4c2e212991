package nodetls

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// handshakeRecord is the first byte of every TLS connection.
const handshakeRecord = 0x16

// PeerCredentials returns mutual TLS for serving the peer port, and for dialing another node's peer or API port.
func (s *Store) PeerCredentials() credentials.TransportCredentials {
	if s == nil {
		return insecure.NewCredentials()
	}
	return peerCredentials{store: s, TransportCredentials: credentials.NewTLS(&tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.current.Load().Pair, nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return s.current.Load().Pair, nil
		},
		// VerifyConnection replaces the built-in checks in both directions: the roots change, and a node is
		// identified by its certificate whatever address it has.
		InsecureSkipVerify: true, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(c tls.ConnectionState) error { return s.current.Load().VerifyPeer(c.PeerCertificates) },
	})}
}

// peerCredentials adds the migration modes to TLS credentials.
type peerCredentials struct {
	credentials.TransportCredentials
	store *Store
}

func (c peerCredentials) Clone() credentials.TransportCredentials { return c }

func (c peerCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	if c.store.mode == Allow {
		return insecure.NewCredentials().ClientHandshake(ctx, authority, raw)
	}
	return c.TransportCredentials.ClientHandshake(ctx, authority, raw)
}

func (c peerCredentials) ServerHandshake(raw net.Conn) (conn net.Conn, info credentials.AuthInfo, err error) {
	peeked := peekedConn{raw, bufio.NewReaderSize(raw, 1)}
	first, err := peeked.reader.Peek(1)
	switch {
	case err != nil:
		return nil, nil, err
	case first[0] == handshakeRecord:
		conn, info, err = c.TransportCredentials.ServerHandshake(peeked)
	case c.store.AllowsPlaintext():
		return insecure.NewCredentials().ServerHandshake(peeked)
	default:
		err = errors.New("the peer does not use TLS; check its certs_dir and tls_mode")
	}
	// The dialer sees only an alert or a closed connection, so the cause is logged here.
	if now := time.Now().Unix(); err != nil && now-c.store.lastRefusal.Load() >= 10 {
		c.store.lastRefusal.Store(now)
		c.store.log.Warn("TLS handshake failed on the peer port", "from", raw.RemoteAddr(), "err", err)
	}
	return conn, info, err
}

type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c peekedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }
