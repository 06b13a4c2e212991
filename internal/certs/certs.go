// Package certs reads and issues the certificates of a certificate directory, and tells nodes from clients.
//
// Invariant: a certificate with a client role never identifies a node.
package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/charset"
)

// Files of a certificate directory.
const (
	CACert     = "ca.crt"
	CAKey      = "ca.key"
	NodeCert   = "node.crt"
	NodeKey    = "node.key"
	ClientCert = "client.crt"
	ClientKey  = "client.key"
	GossipKey  = "gossip.key"
	// The files of a Kubernetes TLS secret stand in for those of a node or a client.
	secretCert = "tls.crt"
	secretKey  = "tls.key"
)

const maxFileSize = 4 << 20

// Exists reports whether path exists. An unreadable path counts, so that reading it reports the cause.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s: %w", path, fs.ErrNotExist)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() > maxFileSize:
		return nil, fmt.Errorf("%s: want a regular file of at most %d MiB", path, maxFileSize>>20)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadText(f)
}

// ReadSecret reads a password or token. One in a legacy encoding keeps its bytes. Its error omits the path, in case a
// user has passed the secret itself.
func ReadSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", errors.Unwrap(err)
	}
	defer f.Close()
	text, err := ReadText(f)
	return string(text), cmp.Or(errors.Unwrap(err), err)
}

// ReadText reads a certificate, key or token file. It also drops the byte order marks that concatenation leaves in the
// middle.
func ReadText(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(charset.Reader(r))
	return bytes.ReplaceAll(text, []byte(charset.Mark), nil), err
}

// Read returns the certificates of a PEM file, at least one.
func Read(path string) ([]*x509.Certificate, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, cert)
	}
	// pem.Decode skips damaged blocks, which would silently drop a CA from a half-written bundle.
	if len(all) != bytes.Count(data, []byte("-----BEGIN CERTIFICATE-----")) {
		return nil, fmt.Errorf("%s contains a truncated or malformed certificate", path)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", path)
	}
	return all, nil
}

// Pool returns a pool of the given certificates.
func Pool(all []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range all {
		pool.AddCert(cert)
	}
	return pool
}

// LoadPair reads a currently valid certificate, followed by any intermediates, and its private key.
func LoadPair(certFile, keyFile string) (*tls.Certificate, error) {
	chain, err := Read(certFile)
	if err != nil {
		return nil, err
	}
	return pair(chain, certFile, keyFile)
}

func pair(chain []*x509.Certificate, certFile, keyFile string) (*tls.Certificate, error) {
	key, err := readFile(keyFile)
	if err != nil {
		return nil, err
	}
	if bytes.Contains(key, []byte("ENCRYPTED")) {
		return nil, fmt.Errorf("%s is encrypted; remove the passphrase with openssl pkey", keyFile)
	}
	var encoded []byte
	for _, cert := range chain {
		encoded = append(encoded, encodeCert(cert.Raw)...)
	}
	p, err := tls.X509KeyPair(encoded, key)
	if err != nil {
		return nil, fmt.Errorf("%s is not the key of %s: %w", keyFile, certFile, err)
	}
	p.Leaf = chain[0]
	switch now := time.Now(); {
	case now.After(p.Leaf.NotAfter):
		return nil, fmt.Errorf("%s expired at %s; renew it", certFile, p.Leaf.NotAfter.Format(time.RFC3339))
	case now.Before(p.Leaf.NotBefore):
		return nil, fmt.Errorf("%s is not valid until %s; check the clock", certFile,
			p.Leaf.NotBefore.Format(time.RFC3339))
	}
	return &p, nil
}

func encodeCert(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// ClientFiles returns the client certificate and key in a directory, or empty names. It passes over a tls.crt that
// belongs to a node or another server, so that a client which takes the CA from there stays anonymous.
func ClientFiles(dir string) (certFile, keyFile string) {
	if certFile = filepath.Join(dir, ClientCert); Exists(certFile) {
		return certFile, filepath.Join(dir, ClientKey)
	}
	certFile = filepath.Join(dir, secretCert)
	chain, err := Read(certFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", ""
	}
	if err == nil && Identify(chain[0], chain[0]).Node {
		return "", ""
	}
	return certFile, filepath.Join(dir, secretKey)
}

// Node is the verified content of a node's certificate directory.
type Node struct {
	Pair  *tls.Certificate
	Roots *x509.CertPool
	// CA is the one of the certificate's issuers that expires first.
	CA *x509.Certificate
}

// LoadNode reads a node's directory and checks that peers with the same CA would accept its certificate.
func LoadNode(dir string) (*Node, error) {
	caFile, certFile, keyFile := filepath.Join(dir, CACert), filepath.Join(dir, NodeCert), filepath.Join(dir, NodeKey)
	if secret := filepath.Join(dir, secretCert); !Exists(certFile) && Exists(secret) {
		certFile, keyFile = secret, filepath.Join(dir, secretKey)
	}
	roots, err := Read(caFile)
	if err != nil {
		return nil, err
	}
	chain, err := Read(certFile)
	if err != nil {
		return nil, err
	}
	n := &Node{Roots: Pool(roots)}
	if n.Pair, err = pair(chain, certFile, keyFile); err != nil {
		return nil, err
	}
	leaf := chain[0]
	if !Identify(leaf, leaf).Node || !permits(leaf, x509.ExtKeyUsageClientAuth) {
		return nil, fmt.Errorf("%s is not a node certificate: it needs a DNS or IP subject alternative name, "+
			"the extended key usages serverAuth and clientAuth, and no client role", certFile)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		verified, err := n.verify(chain, usage)
		if err != nil {
			return nil, fmt.Errorf("%s does not verify against %s: %w", certFile, caFile, err)
		}
		n.CA = firstToExpire(verified[min(1, len(verified)-1):])
	}
	return n, nil
}

// VerifyPeer checks that a presented chain belongs to a node of the cluster.
func (n *Node) VerifyPeer(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the peer presented no certificate")
	}
	if !Identify(chain[0], n.Pair.Leaf).Node {
		return fmt.Errorf("%q is not a node certificate: it needs serverAuth, and OU=%s or the same hosts as this "+
			"node's certificate", chain[0].Subject, rolePrefix+nodeRole)
	}
	_, err := n.verify(chain, x509.ExtKeyUsageServerAuth)
	return err
}

func (n *Node) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) ([]*x509.Certificate, error) {
	chains, err := chain[0].Verify(x509.VerifyOptions{
		Roots: n.Roots, Intermediates: Pool(chain[1:]), KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return nil, err
	}
	return chains[0], nil
}

func firstToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}
