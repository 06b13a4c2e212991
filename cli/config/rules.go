package config

import (
	"errors"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/internal/netaddr"
	"github.com/granary-dev/granary/persistence/archive/location"
)

// check holds the values to the rules that are between them.
func (e *Effective) check(s Sources, problems *Problems) {
	wrong := func(key, format string, args ...any) { problems.add(e.Origin(key), key, format, args...) }
	if e.form == Clustered && e.DataDir == "" {
		wrong("data_dir", "a data directory is required; set it in the file or with --data-dir")
	}
	if n := e.Shards; n > maxShards || n&(n-1) != 0 {
		wrong(keyShards, "%d: want a power of two from 1 to %d, or 0 for the default", n, maxShards)
	}
	// A flag's own error would quote the URL, which may hold a secret by mistake.
	if _, err := location.Open(e.Archive.URL); e.Archive.URL != "" && err != nil {
		wrong("archive.url", "%v", err)
	}
	e.checkLimits(s, problems)
	e.checkTLS(wrong)
	e.checkAuth(wrong)
	e.checkReach(wrong)
	if e.form == Clustered {
		e.checkCluster(wrong)
	}
}

// checkLimits tries each limit alone, so that the error has its place, and then all together.
func (e *Effective) checkLimits(s Sources, problems *Problems) {
	if s.CheckLimits == nil || len(e.Limits) == 0 {
		return
	}
	before := len(*problems)
	for _, name := range slices.Sorted(maps.Keys(e.Limits)) {
		if err := s.CheckLimits(map[string]string{name: e.Limits[name]}); err != nil {
			key := keyLimits + "." + name
			problems.add(e.Origin(key), key, "%s", strings.TrimPrefix(err.Error(), "limit "+name+": "))
		}
	}
	if len(*problems) > before {
		return
	}
	if err := s.CheckLimits(e.Limits); err != nil {
		problems.add(byDefault, keyLimits, "%v", err)
	}
}

// listens are the addresses that are listened at, with the key of each, and of the one that others are told.
func (e *Effective) listens() []struct{ key, at, told, advertised string } {
	return []struct{ key, at, told, advertised string }{
		{"listen.api", e.Listen.API, "advertise.api", e.Advertise.API},
		{"listen.peer", e.Listen.Peer, "advertise.peer", e.Advertise.Peer},
		{"listen.gossip", e.Listen.Gossip, "advertise.gossip", e.Advertise.Gossip},
	}
}

// checkReach holds the addresses that are listened at to what may be reached.
func (e *Effective) checkReach(wrong func(key, format string, args ...any)) {
	requiresTLS := e.CertsDir != "" && e.TLSMode == tlsRequire
	for _, l := range e.listens() {
		if e.form == Alone && l.key != "listen.api" {
			continue
		}
		host, port, _ := net.SplitHostPort(l.at)
		if !e.Insecure && !requiresTLS && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			wrong(l.key, "%s is reachable from other machines, which could read and write all data without TLS or "+
				"authentication; listen on 127.0.0.1, require TLS with start --certs-dir, or add --insecure", l.at)
		}
		if e.Cluster() && l.advertised == "" {
			switch {
			case netaddr.IsWildcard(host):
				wrong(l.key, "%s is a wildcard address; set %s to an address that other nodes can reach", l.at, l.told)
			case port == "0":
				wrong(l.key, "%s picks a random port, which other nodes cannot know; use a fixed port or set %s", l.at,
					l.told)
			}
		}
	}
}

// checkCluster holds together what makes a node one of several.
func (e *Effective) checkCluster(wrong func(key, format string, args ...any)) {
	if !slices.Contains([]int{1, 3, 5}, e.ReplicationFactor) {
		wrong("replication_factor", "%d: want 1, 3 or 5", e.ReplicationFactor)
	}
	seen := map[string]string{}
	for _, l := range e.listens() {
		if _, port, _ := net.SplitHostPort(l.at); port == "0" {
			continue
		}
		if other := seen[l.at]; other != "" {
			wrong(l.key, "%s is already used by %s; choose a different port", l.at, other)
		}
		seen[l.at] = l.key
	}
	for i, seed := range e.Join {
		if slices.Index(e.Join, seed) < i {
			wrong(keyJoin, "%s is listed twice", seed)
		}
	}
	switch {
	case len(e.Join) > 0 && e.BootstrapExpect == 1:
		wrong("bootstrap_expect", "1 bootstraps a single-node cluster, which conflicts with join; remove one of them")
	case len(e.Join) == 0 && e.BootstrapExpect > 1:
		wrong("bootstrap_expect", "bootstrapping %d nodes requires join; set it to the gossip address of another node",
			e.BootstrapExpect)
	}
	switch {
	case e.GossipKeyPath() != "":
		if _, err := ReadKey(e.GossipKeyPath()); err != nil {
			wrong("gossip_key_file", "%v", err)
		}
	case e.CertsDir != "" && (e.Cluster() || e.Insecure): // insecure opens the gossip port
		wrong("certs_dir", "the gossip key is missing; create one for all nodes with granary key generate %s, "+
			"or set gossip_key_file", filepath.Join(e.CertsDir, certs.GossipKey))
	case e.Cluster() && !e.Insecure:
		wrong("gossip_key_file", "a multi-node cluster requires a shared gossip key; "+
			"create one with granary key generate FILE, or add --insecure")
	}
}

func (e *Effective) checkTLS(wrong func(key, format string, args ...any)) {
	if e.CertsDir == "" {
		if e.TLSMode != tlsRequire {
			wrong("tls_mode", "%s needs certs_dir", e.TLSMode)
		}
		return
	}
	switch _, err := certs.LoadNode(e.CertsDir); {
	case errors.Is(err, fs.ErrNotExist):
		wrong("certs_dir", "%v; create a node's files with granary cert init or granary cert node", err)
	case err != nil:
		wrong("certs_dir", "%v", err)
	}
}

func (e *Effective) checkAuth(wrong func(key, format string, args ...any)) {
	if e.Auth.RateLimit > 0 && e.CertsDir == "" {
		wrong("auth.rate_limit", "needs certs_dir, which enables authentication")
	}
	if path := e.Auth.OIDC.ConsoleClientSecretFile; path != "" {
		if _, err := auth.ReadClientSecret(path); err != nil {
			wrong("oidc.console_client_secret_file", "%v", err)
		}
	}
	switch oidc := e.Auth.OIDC; {
	case oidc.ConsoleClientID == "" && oidc.ConsoleClientSecretFile != "":
		wrong("oidc.console_client_secret_file", "needs oidc.console_client_id")
	case oidc.Issuer == "" && oidc.GroupRoles != "":
		wrong("oidc.group_roles", "needs oidc.issuer")
	case oidc.Issuer == "" && oidc.SubjectRoles != "":
		wrong("oidc.subject_roles", "needs oidc.issuer")
	case oidc.Issuer == "" && oidc.ClientIDs != "":
		wrong("oidc.client_ids", "needs oidc.issuer")
	case oidc.Issuer == "" && oidc.ConsoleClientID != "":
		wrong("oidc.console_client_id", "needs oidc.issuer")
	case oidc.ConsoleScopes != "" && !slices.Contains(strings.Fields(oidc.ConsoleScopes), "openid"):
		wrong("oidc.console_scopes", "must be separated by spaces and include openid")
	case oidc.Issuer == "" && oidc.Audience == "":
	case oidc.Issuer == "":
		wrong("oidc.audience", "needs oidc.issuer")
	case auth.CheckIssuer(oidc.Issuer) != nil:
		wrong("oidc.issuer", "%v", auth.CheckIssuer(oidc.Issuer))
	case oidc.Audience == "":
		wrong("oidc.issuer", "needs oidc.audience, so that tokens for other applications are refused")
	case e.CertsDir == "":
		wrong("oidc.issuer", "needs certs_dir, which enables authentication")
	}
}
