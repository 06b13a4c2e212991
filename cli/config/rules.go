package config

import (
	"net"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/internal/netaddr"
)

// check holds the values to the rules that are between them.
func (e *Effective) check(s Sources, problems *Problems) {
	wrong := func(key, format string, args ...any) { problems.add(e.Origin(key), key, format, args...) }
	if e.form == Clustered && e.DataDir == "" {
		wrong(keyDataDir, "a data directory is required; set it in the file or with --data-dir")
	}
	if n := e.Shards; n < 0 || n > maxShards || n&(n-1) != 0 {
		wrong(keyShards, "%d: want a power of two from 1 to %d, or 0 for the default", n, maxShards)
	}
	if e.TurnLimit < leastTurnLimit {
		wrong(keyTurnLimit, "must be at least %v", leastTurnLimit)
	}
	if e.MaxStateSize < 1<<20 || e.MaxStateSize > 256<<20 {
		wrong(keyStateSize, "%v: want 1MiB to 256MiB", Size{&e.MaxStateSize})
	}
	if e.NodesPerHost < 0 {
		wrong(keyNodesPerHost, "%d: must not be negative", e.NodesPerHost)
	}
	if n := e.Storage.CacheSize; n != 0 && n < minCacheSize {
		wrong(keyCacheSize, "%v: want at least %dMiB, or auto", Size{&n}, minCacheSize>>20)
	}
	e.checkLimits(s, problems)
	e.checkArchive(wrong)
	e.checkTuning(wrong)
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
	var names []string
	for name := range e.Limits {
		names = append(names, name)
	}
	sort.Strings(names)
	before := len(*problems)
	for _, name := range names {
		if err := s.CheckLimits(map[string]string{name: e.Limits[name]}); err != nil {
			problems.add(e.Origin(keyLimits+"."+name), keyLimits+"."+name, "%s", strings.TrimPrefix(err.Error(), "limit "+name+": "))
		}
	}
	if len(*problems) > before {
		return
	}
	if err := s.CheckLimits(e.Limits); err != nil {
		problems.add("", keyLimits, "%v", err)
	}
}

// listens are the addresses that are listened at, with the key of each, and of the one that others are told.
func (e *Effective) listens() []struct{ key, at, told, advertised string } {
	return []struct{ key, at, told, advertised string }{
		{keyAPI, e.Listen.API, "advertise.api", e.Advertise.API},
		{"listen.peer", e.Listen.Peer, "advertise.peer", e.Advertise.Peer},
		{"listen.gossip", e.Listen.Gossip, "advertise.gossip", e.Advertise.Gossip},
	}
}

// checkReach holds the addresses that are listened at to what may be reached.
func (e *Effective) checkReach(wrong func(key, format string, args ...any)) {
	for _, l := range e.listens() {
		if e.form == Alone && l.key != keyAPI {
			continue
		}
		host, port, _ := net.SplitHostPort(l.at)
		if !e.Insecure && !e.requiresTLS() && !loopback(host) {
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
		wrong(keyFactor, "%d: want 1, 3 or 5", e.ReplicationFactor)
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
		wrong(keyExpect, "1 bootstraps a single-node cluster, which conflicts with join; remove one of them")
	case len(e.Join) == 0 && e.BootstrapExpect > 1:
		wrong(keyExpect, "bootstrapping %d nodes requires join; set it to the gossip address of another node",
			e.BootstrapExpect)
	}
	switch {
	case e.GossipKeyPath() != "":
		if _, err := ReadKey(e.GossipKeyPath()); err != nil {
			wrong(keyGossipKey, "%v", err)
		}
	case e.CertsDir != "" && (e.Cluster() || e.Insecure): // insecure opens the gossip port
		wrong(keyCertsDir, "the gossip key is missing; create one for all nodes with granary key generate %s, "+
			"or set gossip_key_file", filepath.Join(e.CertsDir, certs.GossipKey))
	case e.Cluster() && !e.Insecure:
		wrong(keyGossipKey, "a multi-node cluster requires a shared gossip key; "+
			"create one with granary key generate FILE, or add --insecure")
	}
}

// loopback tells whether only this machine reaches a host.
func loopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}
