package certs

import (
	"cmp"
	"crypto/x509"
	"slices"
	"strings"
	"time"
)

const (
	// rolePrefix keeps an unrelated OU=admin from a shared CA from granting anything.
	rolePrefix = "granary:"
	nodeRole   = "node"
)

// Identity is the holder of a certificate: a node, or a client with roles.
type Identity struct {
	Node bool
	// Name is the common name, or the whole subject if there is none.
	Name string
	// Roles come from the organizational units of the form granary:ROLE. A node has none.
	Roles   []string
	Expires time.Time
}

// Identify returns the holder of a verified certificate, as seen by the node whose certificate is self.
//
// A node has a server certificate without client roles. It is marked OU=granary:node, or has exactly the hosts of self
// and so could impersonate this node anyway. Other servers under a shared CA are therefore not nodes.
func Identify(leaf, self *x509.Certificate) Identity {
	id := Identity{Name: cmp.Or(leaf.Subject.CommonName, leaf.Subject.String()), Expires: leaf.NotAfter}
	marked := false
	for _, unit := range leaf.Subject.OrganizationalUnit {
		switch role, ok := strings.CutPrefix(unit, rolePrefix); {
		case ok && role == nodeRole:
			marked = true
		case ok:
			id.Roles = append(id.Roles, role)
		}
	}
	hosts := Hosts(leaf)
	id.Node = len(id.Roles) == 0 && len(hosts) > 0 && permits(leaf, x509.ExtKeyUsageServerAuth) &&
		(marked || slices.Equal(hosts, Hosts(self)))
	return id
}

// Hosts returns the sorted DNS names and IP addresses of a certificate.
func Hosts(cert *x509.Certificate) []string {
	hosts := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	slices.Sort(hosts)
	return hosts
}

func permits(cert *x509.Certificate, usage x509.ExtKeyUsage) bool {
	return len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0 ||
		slices.Contains(cert.ExtKeyUsage, usage) || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
}
