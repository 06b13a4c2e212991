package push

import (
	"crypto/tls"
	"errors"

	"github.com/granary-dev/granary/internal/certs"
)

// TLS names the files for outgoing connections. Without a CA file, the system's roots are trusted.
type TLS struct {
	CAFile   string `yaml:"ca_file"`
	CertFile string `yaml:"cert_file"`
	KeyFile  string `yaml:"key_file"`
}

// Config reads the files. The client certificate is read again for each connection.
func (t TLS) Config() (*tls.Config, error) {
	c := &tls.Config{}
	if t.CAFile != "" {
		roots, err := certs.Read(t.CAFile)
		if err != nil {
			return nil, err
		}
		c.RootCAs = certs.Pool(roots)
	}
	if (t.CertFile == "") != (t.KeyFile == "") {
		return nil, errors.New("cert_file and key_file must be set together")
	}
	if t.CertFile == "" {
		return c, nil
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		cert, err := ReadSecret("cert_file", t.CertFile)
		if err != nil {
			return nil, err
		}
		key, err := ReadSecret("key_file", t.KeyFile)
		if err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
		return &pair, err
	}
	_, err := c.GetClientCertificate(nil)
	return c, err
}
