package config

import (
	"net"
	"slices"
	"sort"
	"strings"

	"github.com/granary-dev/granary/internal/netaddr"
)

// check holds the values to the rules that are between them.
func (e *Effective) check(s Sources, problems *Problems) {
	wrong := func(key, format string, args ...any) { problems.add(e.Origin(key), key, format, args...) }
	if e.form == Clustered && e.DataDir == "" {
		wrong(keyDataDir, "it is missing: give the folder of the journal, in the file or by --data-dir")
	}
	if n := e.Shards; n < 0 || n > maxShards || n&(n-1) != 0 {
		wrong(keyShards, "%d: want a power of two from 1 to %d, or 0 for what suits", n, maxShards)
	}
	if e.TurnLimit < leastTurnLimit {
		wrong(keyTurnLimit, "it must be at least %v", leastTurnLimit)
	}
	if e.MaxStateSize < 1<<20 || e.MaxStateSize > 256<<20 {
		wrong(keyStateSize, "%v: want 1MiB to 256MiB", Size{&e.MaxStateSize})
	}
	e.checkLimits(s, problems)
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
		if !e.Insecure && !loopback(host) {
			wrong(l.key, "%s can be reached from other machines, and whoever reaches it may read and write everything: "+
				"there is no TLS and no authentication yet. Listen at 127.0.0.1, or add --insecure", l.at)
		}
		if e.Cluster() && l.advertised == "" {
			switch {
			case netaddr.IsWildcard(host):
				wrong(l.key, "%s is every address of this machine: say with %s by which of them the other nodes reach it", l.at, l.told)
			case port == "0":
				wrong(l.key, "%s takes any port: the others could not know which. Give a port, or %s", l.at, l.told)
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
			wrong(l.key, "%s is the address of %s too: each needs a port of its own", l.at, other)
		}
		seen[l.at] = l.key
	}
	for i, seed := range e.Join {
		if slices.Index(e.Join, seed) < i {
			wrong(keyJoin, "%s stands there twice", seed)
		}
	}
	switch {
	case len(e.Join) > 0 && e.BootstrapExpect == 1:
		wrong(keyExpect, "1 forms a cluster of one, and join goes into another: leave one of them out")
	case len(e.Join) == 0 && e.BootstrapExpect > 1:
		wrong(keyExpect, "%d nodes are to find each other: give each the gossip address of another in join", e.BootstrapExpect)
	}
	switch {
	case e.GossipKeyFile != "":
		if _, err := ReadKey(e.GossipKeyFile); err != nil {
			wrong(keyGossipKey, "%v", err)
		}
	case e.Cluster() && !e.Insecure:
		wrong(keyGossipKey, "it is missing: several nodes need a key for their gossip (granary key generate FILE makes one, the same for all), or --insecure")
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
