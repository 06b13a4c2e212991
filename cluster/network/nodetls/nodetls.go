// Package nodetls keeps a running node's certificates current and builds the TLS settings of its ports.
//
// Invariant: invalid or half-written files never replace working certificates.
package nodetls

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/internal/certs"
)

// Mode is a step of the migration from plaintext. Nodes in adjacent modes work together.
type Mode string

// Modes, in the order of a migration.
const (
	Allow   Mode = "allow"   // accept both, dial plaintext
	Prefer  Mode = "prefer"  // accept both, dial TLS
	Require Mode = "require" // TLS only
)

const reloadInterval = time.Second

// Store holds the certificates in use. A nil Store stands for a node without TLS.
type Store struct {
	dir     string
	mode    Mode
	log     *slog.Logger
	current atomic.Pointer[certs.Node]
	// lastRefusal is when a refused peer was last logged, in Unix seconds.
	lastRefusal atomic.Int64
	// unusable is why the files have not loaded for several seconds, or nil.
	unusable atomic.Pointer[error]
}

// Open loads a certificate directory. [Store.Watch] keeps it current.
func Open(dir string, mode Mode, log *slog.Logger) (*Store, error) {
	s := &Store{dir: dir, mode: mode, log: log}
	if err := s.Reload(); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload reads the directory for new connections. Established ones are not affected.
func (s *Store) Reload() error {
	n, err := certs.LoadNode(s.dir)
	if err != nil {
		return err
	}
	if old := s.current.Swap(n); old != nil && !(old.Pair.Leaf.Equal(n.Pair.Leaf) && old.Roots.Equal(n.Roots)) {
		s.log.Info("reloaded certificates", "dir", s.dir, "expires", n.Pair.Leaf.NotAfter)
	}
	return nil
}

// Watch reloads until ctx ends. It polls, because file events miss swapped symlinks and network file systems.
func (s *Store) Watch(ctx context.Context) {
	const failuresPerLog, failuresPerProblem = 60, 3
	var failures int
	var warned time.Time
	for tick := time.Tick(reloadInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		err := s.Reload()
		if err == nil {
			failures = 0
			s.unusable.Store(nil)
		} else {
			failures++
		}
		if failures%failuresPerLog == 2 { // a single failure may be a copy in progress
			s.log.Error("cannot reload certificates; keeping the previous ones", "err", err)
		}
		if failures >= failuresPerProblem {
			s.unusable.Store(&err)
		}
		leaf := s.current.Load().Pair.Leaf
		if expiresSoon(leaf, time.Now()) && time.Since(warned) > 24*time.Hour {
			warned = time.Now()
			s.log.Warn("the node certificate expires soon; renew it", "dir", s.dir, "expires", leaf.NotAfter)
		}
	}
}

// AllowsPlaintext reports whether the node's ports accept connections without TLS.
func (s *Store) AllowsPlaintext() bool { return s == nil || s.mode == Allow || s.mode == Prefer }

// ServerConfig returns the settings of the API port, which verifies a client certificate if there is one.
func (s *Store) ServerConfig() *tls.Config {
	if s == nil {
		return nil
	}
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		n := s.current.Load()
		return &tls.Config{
			MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*n.Pair},
			ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: n.Roots,
			SessionTicketsDisabled: true, // a resumed session would outlive a rotation
		}, nil
	}}
}

// Identify returns the holder of the verified client certificate of an API connection, if it has one.
func (s *Store) Identify(state *tls.ConnectionState) (certs.Identity, bool) {
	if s == nil || state == nil || len(state.VerifiedChains) == 0 {
		return certs.Identity{}, false
	}
	return certs.Identify(state.VerifiedChains[0][0], s.current.Load().Pair.Leaf), true
}

var expiry = prometheus.NewDesc("granary_certificate_expiry_timestamp_seconds",
	"When the node certificate in use, or the first of its issuers, expires.", []string{"certificate"}, nil)

// Describe implements prometheus.Collector.
func (*Store) Describe(ch chan<- *prometheus.Desc) { ch <- expiry }

// Collect implements prometheus.Collector.
func (s *Store) Collect(ch chan<- prometheus.Metric) {
	if s == nil {
		return
	}
	n := s.current.Load()
	ch <- prometheus.MustNewConstMetric(expiry, prometheus.GaugeValue, float64(n.Pair.Leaf.NotAfter.Unix()), "node")
	ch <- prometheus.MustNewConstMetric(expiry, prometheus.GaugeValue, float64(n.CA.NotAfter.Unix()), "ca")
}
