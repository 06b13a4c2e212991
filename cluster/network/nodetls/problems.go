package nodetls

import (
	"crypto/x509"
	"fmt"
	"time"

	"github.com/granary-dev/granary/internal/problem"
)

// maxNotice keeps a long-lived CA from causing a warning for a year.
const maxNotice = 90 * 24 * time.Hour

// expiresSoon reports whether a certificate is in the last tenth of its lifetime.
func expiresSoon(c *x509.Certificate, now time.Time) bool {
	return c.NotAfter.Sub(now) < min(c.NotAfter.Sub(c.NotBefore)/10, maxNotice)
}

// Report updates the certificate problems on the board of a node.
func (s *Store) Report(board *problem.Board, node uint64, now time.Time) {
	if s == nil {
		return
	}
	set := func(holds bool, p problem.Problem) {
		if holds {
			board.Set(p)
		} else {
			board.Clear(p.Condition, p.Subject)
		}
	}
	n, anyExpired := s.current.Load(), false
	for _, c := range []struct {
		*x509.Certificate
		subject, name, remedy string
	}{
		{n.Pair.Leaf, "node", "node", "renew it, as with granary cert renew, and copy it to the node; it needs no restart"},
		{n.CA, "ca", "CA", "rotate the CA on all nodes; they need no restart"},
	} {
		name, at := fmt.Sprintf("the %s certificate of node %d", c.name, node), c.NotAfter.UTC().Format(time.RFC3339)
		expired := now.After(c.NotAfter)
		anyExpired = anyExpired || expired
		set(expired, problem.Problem{Condition: problem.CertificateExpired, Subject: c.subject, Remedy: c.remedy,
			Message: name + " expired at " + at + ", so the node can neither reconnect to a peer nor restart"})
		set(!expired && expiresSoon(c.Certificate, now), problem.Problem{Condition: "certificate_expiring",
			Subject: c.subject, Remedy: c.remedy, Message: name + " expires at " + at})
	}
	unusable, cause := problem.Problem{Condition: problem.CertificateUnusable}, s.unusable.Load()
	if cause != nil {
		unusable.Message = fmt.Sprintf("node %d cannot load its certificates, so it would not restart: %v", node, *cause)
		unusable.Remedy = "correct the files in its certs_dir; until then it uses the previous ones"
	}
	set(cause != nil && !anyExpired, unusable)
}
