package certs

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func newDir(t *testing.T, validity time.Duration) string {
	dir := t.TempDir()
	check(Init(dir, []string{"*.example.com"}, validity))
	return dir
}

func content(dir, name string) []byte { return must(os.ReadFile(filepath.Join(dir, name))) }

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func TestLoadNodeErrors(t *testing.T) {
	other, expired := newDir(t, time.Hour), newDir(t, -time.Minute)
	for want, changes := range map[string]files{
		"node.key: file does not exist": {NodeKey: nil},
		"ca.crt: file does not exist":   {CACert: nil},
		"node.key is not the key of":    {NodeKey: content(other, NodeKey)},
		"node.key is encrypted":         {NodeKey: []byte("-----BEGIN ENCRYPTED PRIVATE KEY-----")},
		"node.crt does not verify":      {CACert: content(other, CACert)},
		"node.crt contains no PEM":      {NodeCert: {}},
		"ca.crt contains a truncated":   {CACert: append(content(other, CACert), content(other, CACert)[:99]...)},
		"node.crt expired at":           {NodeCert: content(expired, NodeCert), NodeKey: content(expired, NodeKey)},
		"node.crt is not a node":        {NodeCert: content(other, ClientCert), NodeKey: content(other, ClientKey)},
	} {
		dir := newDir(t, time.Hour)
		for name, data := range changes {
			check(os.Remove(filepath.Join(dir, name)))
			if data != nil {
				check(writeNew(filepath.Join(dir, name), data))
			}
		}
		_, err := LoadNode(dir)
		wantError(t, err, want)
	}
}

func TestOnlyNodesArePeers(t *testing.T) {
	dir := newDir(t, time.Hour)
	node, ca := must(LoadNode(dir)), must(LoadCA(dir))
	for _, c := range []struct {
		host, units  string
		server, want bool
	}{
		{"other", "granary:node", true, true},
		{"*.example.com", "", true, true},
		{"other", "", true, false},
		{"other", "node", true, false},
		{"*.example.com", "granary:node", false, false},
		{"*.example.com", "granary:admin", true, false},
		{"*.example.com", "granary:node granary:read", true, false},
	} {
		peer := must(nodeTemplate([]string{c.host}))
		peer.Subject.OrganizationalUnit = strings.Fields(c.units)
		if !c.server {
			peer.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		}
		leaf := issue(peer, ca.signer, time.Hour).Leaf
		err := node.VerifyPeer([]*x509.Certificate{leaf})
		if (err == nil) != c.want || Identify(leaf, node.Pair.Leaf).Node != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
	wantError(t, node.VerifyPeer(must(Read(filepath.Join(newDir(t, time.Hour), NodeCert)))), "unknown authority")
}

func issue(t *x509.Certificate, signer *tls.Certificate, validity time.Duration) *tls.Certificate {
	cert, key, err := generate(t, signer, validity)
	check(err)
	return new(must(tls.X509KeyPair(cert, key)))
}

func TestKubernetesSecretWithIntermediateAndRSA(t *testing.T) {
	authority := func(name string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, KeyUsage: x509.KeyUsageCertSign}
	}
	root := issue(authority("root"), nil, 3*time.Hour)
	intermediate := issue(authority("intermediate"), root, 2*time.Hour)
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	leaf := must(sign(&x509.Certificate{DNSNames: []string{"granary"}}, key.Public(), intermediate, time.Hour))
	secret := files{
		CACert: encodeCert(root.Leaf.Raw), "tls.crt": append(leaf, encodeCert(intermediate.Leaf.Raw)...),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}),
	}
	dir := t.TempDir()
	check(secret.create(filepath.Join(dir, "..1")))
	check(os.Symlink("..1", filepath.Join(dir, "..data")))
	for name := range secret {
		check(os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
	node := must(LoadNode(dir))
	check(node.VerifyPeer(must(x509.ParseCertificates(slices.Concat(node.Pair.Certificate...)))))
	if !node.CA.NotAfter.Equal(intermediate.Leaf.NotAfter) {
		t.Errorf("the CA expires at %v, want the intermediate's %v", node.CA.NotAfter, intermediate.Leaf.NotAfter)
	}
}

func TestRenew(t *testing.T) {
	dir := newDir(t, -time.Minute)
	ca, path := must(LoadCA(dir)), filepath.Join(dir, NodeCert)
	old := must(Read(path))[0]
	check(ca.Renew(path, 2*caValidity))
	got := must(LoadNode(dir)).Pair.Leaf
	if !slices.Equal(Hosts(got), Hosts(old)) || got.Subject.String() != old.Subject.String() ||
		got.SerialNumber.Cmp(old.SerialNumber) == 0 || !got.NotAfter.Equal(ca.signer.Leaf.NotAfter) {
		t.Errorf("renewed as %v %v, serial %v, until %v", got.Subject, Hosts(got), got.SerialNumber, got.NotAfter)
	}
	wantError(t, ca.Renew(filepath.Join(newDir(t, time.Hour), ClientCert), time.Hour), "was not issued by")
}

func TestInitOverwritesNothing(t *testing.T) {
	dir := t.TempDir()
	check(files{NodeKey: []byte("in use")}.create(dir))
	wantError(t, Init(dir, nil, time.Hour), "exists")
	if entries := must(os.ReadDir(dir)); len(entries) != 1 || string(content(dir, NodeKey)) != "in use" {
		t.Errorf("a failed Init left %v", entries)
	}
	for _, name := range []string{CAKey, NodeKey, ClientKey, GossipKey} {
		if mode := must(os.Stat(filepath.Join(newDir(t, time.Hour), name))).Mode(); mode != 0o600 {
			t.Errorf("%s has mode %v", name, mode)
		}
	}
}
