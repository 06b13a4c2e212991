package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	caValidity = 10 * 365 * 24 * time.Hour
	// backdate lets machines with a slow clock accept a new certificate.
	backdate = time.Hour
	// maxName is the limit of RFC 5280 for a common name.
	maxName = 64
)

var hostName = regexp.MustCompile(`^(\*\.)?([\w-]{1,63}\.)*[\w-]{1,63}$`)

// CA issues certificates.
type CA struct {
	signer *tls.Certificate
	bundle []byte // ca.crt, which holds two CAs during a rotation
	gossip []byte // nil if the directory has no gossip key
}

// files maps names in a directory to their content.
type files map[string][]byte

// Init creates a CA, a node certificate for hosts, an admin client certificate and a gossip key in dir.
func Init(dir string, hosts []string, validity time.Duration) error {
	node, err := nodeTemplate(hosts)
	if err != nil {
		return err
	}
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	out := files{GossipKey: []byte(base64.StdEncoding.EncodeToString(key) + "\n")}
	root := &x509.Certificate{
		// OpenSSL finds issuers by name, so the two CAs of a rotation need different ones.
		Subject: pkix.Name{CommonName: "Granary CA " + rand.Text()[:8]},
		IsCA:    true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	if out[CACert], out[CAKey], err = generate(root, nil, max(caValidity, validity)); err != nil {
		return err
	}
	signer, err := tls.X509KeyPair(out[CACert], out[CAKey])
	if err != nil {
		return err
	}
	if out[NodeCert], out[NodeKey], err = generate(node, &signer, validity); err != nil {
		return err
	}
	if out[ClientCert], out[ClientKey], err = generate(template("admin", "admin"), &signer, validity); err != nil {
		return err
	}
	return out.create(dir)
}

// LoadCA reads ca.key and its certificate in ca.crt.
func LoadCA(dir string) (*CA, error) {
	certFile := filepath.Join(dir, CACert)
	roots, err := Read(certFile)
	if err != nil {
		return nil, err
	}
	ca := &CA{}
	for _, root := range roots {
		ca.bundle = append(ca.bundle, encodeCert(root.Raw)...)
		if ca.signer == nil {
			ca.signer, err = pair([]*x509.Certificate{root}, certFile, filepath.Join(dir, CAKey))
		}
	}
	if err != nil {
		return nil, err
	}
	if ca.gossip, err = readFile(filepath.Join(dir, GossipKey)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return ca, nil
}

// IssueNode writes the files that a node on one of hosts needs to dir.
func (ca *CA) IssueNode(dir string, hosts []string, validity time.Duration) error {
	node, err := nodeTemplate(hosts)
	if err != nil {
		return err
	}
	cert, key, err := generate(node, ca.signer, validity)
	if err != nil {
		return err
	}
	out := files{CACert: ca.bundle, NodeCert: cert, NodeKey: key}
	if ca.gossip != nil {
		out[GossipKey] = ca.gossip
	}
	return out.create(dir)
}

// IssueClient writes the files that a client needs to dir.
func (ca *CA) IssueClient(dir, name string, roles []string, validity time.Duration) error {
	if name == "" || utf8.RuneCountInString(name) > maxName || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf("a client name must have 1 to %d printable characters", maxName)
	}
	if slices.Contains(roles, nodeRole) {
		return fmt.Errorf("%q is not a client role", nodeRole)
	}
	cert, key, err := generate(template(name, roles...), ca.signer, validity)
	if err != nil {
		return err
	}
	return files{CACert: ca.bundle, ClientCert: cert, ClientKey: key}.create(dir)
}

// Renew extends a certificate that this CA issued, even an expired one. The key stays, so one rename replaces the pair.
func (ca *CA) Renew(path string, validity time.Duration) error {
	chain, err := Read(path)
	if err != nil {
		return err
	}
	old := chain[0]
	// Otherwise anyone who hands in a self-made certificate for renewal would get its roles.
	if old.IsCA || old.CheckSignatureFrom(ca.signer.Leaf) != nil {
		return fmt.Errorf("%s was not issued by %q", path, ca.signer.Leaf.Subject)
	}
	old.SerialNumber = nil
	cert, err := sign(old, old.PublicKey, ca.signer, validity)
	if err != nil {
		return err
	}
	return replace(path, cert)
}

// replace swaps a file's content atomically. It keeps the mode, so that the caller's umask locks out no node.
func replace(path string, data []byte) error {
	old, err := os.Stat(path)
	if err != nil {
		return err
	}
	temporary := path + "." + rand.Text()
	if err := writeNew(temporary, data); err != nil {
		return err
	}
	defer os.Remove(temporary)
	if err := os.Chmod(temporary, old.Mode()); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}

func template(name string, roles ...string) *x509.Certificate {
	t := &x509.Certificate{
		Subject:  pkix.Name{CommonName: name},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, role := range roles {
		t.Subject.OrganizationalUnit = append(t.Subject.OrganizationalUnit, rolePrefix+role)
	}
	return t
}

// nodeTemplate adds loopback to hosts, so that commands work on the node's own machine and through a tunnel.
func nodeTemplate(hosts []string) (*x509.Certificate, error) {
	t := template(nodeRole, nodeRole)
	t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	for _, host := range slices.Concat(hosts, []string{"localhost", "127.0.0.1", "::1"}) {
		host = strings.TrimSpace(host)
		switch ip := net.ParseIP(host); {
		case slices.Contains(Hosts(t), host):
		case ip != nil:
			t.IPAddresses = append(t.IPAddresses, ip)
		case hostName.MatchString(host):
			t.DNSNames = append(t.DNSNames, host)
		default:
			return nil, fmt.Errorf("invalid host %q: want a DNS name, *.DOMAIN or an IP address, without a port", host)
		}
	}
	return t, nil
}

// generate returns a new certificate and key in PEM form. A nil signer makes it self-signed.
func generate(t *x509.Certificate, signer *tls.Certificate, validity time.Duration) (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, nil, err
	}
	if signer == nil {
		signer = &tls.Certificate{Leaf: t, PrivateKey: private}
	}
	cert, err = sign(t, private.Public(), signer, validity)
	return cert, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

func sign(t *x509.Certificate, key crypto.PublicKey, signer *tls.Certificate, validity time.Duration) ([]byte, error) {
	now := time.Now()
	t.NotBefore, t.NotAfter, t.BasicConstraintsValid = now.Add(-backdate), now.Add(validity), true
	t.NotAfter = firstToExpire([]*x509.Certificate{t, signer.Leaf}).NotAfter
	der, err := x509.CreateCertificate(rand.Reader, t, signer.Leaf, key, signer.PrivateKey)
	return encodeCert(der), err
}

// create writes all files or none, and overwrites nothing.
func (f files) create(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	var written []string
	for _, name := range slices.Sorted(maps.Keys(f)) {
		path := filepath.Join(dir, name)
		if err := writeNew(path, f[name]); err != nil {
			for _, path := range written {
				_ = os.Remove(path)
			}
			return err
		}
		written = append(written, path)
	}
	return nil
}

func writeNew(path string, data []byte) error {
	mode := fs.FileMode(0o644)
	if filepath.Ext(path) == ".key" {
		mode = 0o600
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
