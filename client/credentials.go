package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/granary-dev/granary/internal/certs"
)

// Credentials say how a client verifies nodes and identifies itself. The zero value is anonymous plaintext.
// Certificate files are read for each new connection, so they can be renewed in place.
type Credentials struct {
	// CertsDir supplies the defaults ca.crt and, unless there is a token, client.crt and client.key if present.
	// tls.crt and tls.key of a Kubernetes secret stand in for those two, unless they belong to a node.
	CertsDir string
	// CAFile holds the CA certificates that verify nodes. Default: the system's.
	CAFile string
	// CertFile and KeyFile are a client certificate and its key.
	CertFile, KeyFile string
	// TLS enables TLS. Each of the fields above implies it.
	TLS bool
	// Token is an API key or an OIDC token. Without TLS it is sent to loopback addresses only.
	Token string `json:"-"`
	// TokenFile holds the token instead. A change takes effect within a second, and a stream that the node ends
	// for the previous token fails with UNAVAILABLE, so that it is reopened.
	TokenFile string
}

// CredentialsFromEnv reads the variables that the CLI uses: GRANARY_CERTS_DIR, GRANARY_CA_FILE, GRANARY_CERT_FILE,
// GRANARY_KEY_FILE, GRANARY_TLS, GRANARY_TOKEN and GRANARY_TOKEN_FILE.
func CredentialsFromEnv() Credentials {
	c := Credentials{
		CertsDir: os.Getenv("GRANARY_CERTS_DIR"), CAFile: os.Getenv("GRANARY_CA_FILE"),
		CertFile: os.Getenv("GRANARY_CERT_FILE"), KeyFile: os.Getenv("GRANARY_KEY_FILE"),
		Token: os.Getenv("GRANARY_TOKEN"), TokenFile: os.Getenv("GRANARY_TOKEN_FILE"),
	}
	if text := os.Getenv("GRANARY_TLS"); text != "" {
		enabled, err := strconv.ParseBool(text)
		c.TLS = enabled || err != nil // a typo must not disable encryption
	}
	return c
}

// String describes the credentials without the token.
func (c Credentials) String() string {
	if c.Token != "" {
		c.Token = "REDACTED"
	}
	type fields Credentials
	return fmt.Sprintf("%+v", fields(c))
}

// DialOptions checks the credentials and returns the options for one call of [Dial] or [DialCluster].
//
// Until a node has answered, a rejected TLS handshake fails calls at once with UNAUTHENTICATED. Later ones are
// UNAVAILABLE and retried, so that one misconfigured node does not end a producer.
func (c Credentials) DialOptions() ([]grpc.DialOption, error) {
	var options []grpc.DialOption
	hasToken := c.Token != "" || c.TokenFile != ""
	if hasToken {
		token, err := newBearer(c.Token, c.TokenFile)
		if err != nil {
			return nil, err
		}
		options = append(options, grpc.WithPerRPCCredentials(token), grpc.WithChainStreamInterceptor(token.stream))
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		return nil, errors.New("a client certificate needs both a certificate file and a key file")
	}
	if c.CertsDir != "" {
		c.CAFile = cmp.Or(c.CAFile, filepath.Join(c.CertsDir, certs.CACert))
		if c.CertFile == "" && !hasToken {
			c.CertFile, c.KeyFile = certs.ClientFiles(c.CertsDir)
		}
	}
	if !c.TLS && c.CAFile == "" && c.CertFile == "" {
		return own(options...), nil
	}
	initial, err := c.loadTLS()
	if err != nil {
		return nil, err
	}
	check := &handshakeCheck{}
	return own(append(options, grpc.WithTransportCredentials(reloadingTLS{initial, c}),
		grpc.WithChainUnaryInterceptor(check.unary), grpc.WithChainStreamInterceptor(check.stream))...), nil
}

func (c Credentials) loadTLS() (credentials.TransportCredentials, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		roots, err := certs.Read(c.CAFile)
		if err != nil {
			return nil, err
		}
		config.RootCAs = certs.Pool(roots)
	}
	if c.CertFile != "" {
		pair, err := certs.LoadPair(c.CertFile, c.KeyFile)
		if err != nil {
			return nil, err
		}
		// With Certificates, Go would silently withhold a certificate from a CA that the node does not list.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }
	}
	return credentials.NewTLS(config), nil
}

// reloadingTLS reads the files for each handshake. gRPC retries one that meets a half-written file.
type reloadingTLS struct {
	credentials.TransportCredentials
	files Credentials
}

func (r reloadingTLS) Clone() credentials.TransportCredentials { return r }

func (r reloadingTLS) ClientHandshake(ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	current, err := r.files.loadTLS()
	if err != nil {
		return nil, nil, err
	}
	return current.ClientHandshake(ctx, authority, raw)
}
