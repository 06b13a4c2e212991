package membership

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/granary-dev/granary/internal/retry"
)

// triesARound bounds how many others a round of rejoin tries, and how many addresses of one seed.
const triesARound = 8

// rejoin joins those that should be there and are not, for as long as the process lives. Memberlist does so never: once each
// side of a partition holds the other dead, both stay alone, though the network be whole. Tried are members that are gone,
// addresses where members once were, and the seeds; a try is one connection. Soon after somebody was lost, or came, the tries
// are a second apart, then ever longer, up to five seconds while somebody is missed and thirty when nobody is.
func (m *Membership) rejoin() {
	p := m.o.pace
	markTried := sync.OnceFunc(func() { close(m.tried) })
	for delay := time.Duration(0); ; {
		longest := p.rejoinIdle
		if m.round() {
			longest = p.rejoinLost
		}
		markTried()
		delay = retry.Next(delay, p.rejoinSoon, longest)
		select {
		case <-m.ctx.Done():
			return
		case <-m.wake:
			delay = 0
			// Whoever came may bring others along; and who is lost is not back at once.
			if !retry.Sleep(m.ctx, retry.Jitter(p.rejoinSoon, rand.Float64())) {
				return
			}
		case <-time.After(delay*3/4 + rand.N(delay/2)): // apart, so that not all come at once
		}
	}
}

// SeedsTried is closed after the first attempt to join. Members then includes the seeds that answered.
func (m *Membership) SeedsTried() <-chan struct{} { return m.tried }

// round tries some of those that are not there, all at a time, and says whether anybody is missed.
func (m *Membership) round() bool {
	m.mu.Lock()
	others, at := m.view.up()
	lost := m.view.missing()
	known := m.view.remembered()
	m.mu.Unlock()
	at[m.Address()] = true
	gone := func(list []string) []string {
		list = slices.DeleteFunc(slices.Clone(list), func(a string) bool { return at[a] })
		rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		return list
	}
	var wg sync.WaitGroup
	for _, target := range pick(triesARound, gone(lost), gone(m.o.Seeds), gone(known)) {
		wg.Go(func() {
			for _, address := range m.lookup(target) {
				if !at[address] {
					m.join(target, address)
				}
			}
		})
	}
	wg.Wait()
	return !others || len(lost) > 0
}

// pick takes n from several lists, from each in turn, and none twice.
func pick(n int, lists ...[]string) []string {
	var all []string
	for i := 0; len(all) < n; i++ {
		more := false
		for _, l := range lists {
			if i >= len(l) {
				continue
			}
			more = true
			if len(all) < n && !slices.Contains(all, l[i]) {
				all = append(all, l[i])
			}
		}
		if !more {
			break
		}
	}
	return all
}

// lookup are the addresses of a target, some of them if it has many.
func (m *Membership) lookup(target string) []string {
	host, port, err := splitHostPort(target, false)
	if err != nil {
		return nil // the options were checked, and members have addresses of numbers
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{target}
	}
	ctx, cancel := context.WithTimeout(m.ctx, m.o.pace.lookup)
	defer cancel()
	ips, err := m.o.resolve(ctx, host)
	if err != nil {
		m.failed(target, err.Error())
		return nil
	}
	rand.Shuffle(len(ips), func(i, j int) { ips[i], ips[j] = ips[j], ips[i] })
	var all []string
	for _, ip := range ips[:min(triesARound, len(ips))] {
		all = append(all, net.JoinHostPort(ip.Unmap().String(), strconv.Itoa(port)))
	}
	return all
}

// join exchanges all that is known with another.
func (m *Membership) join(target, address string) {
	if m.ctx.Err() != nil {
		return
	}
	if _, err := m.list.Join([]string{address}); err != nil {
		m.failed(target, joinError(err))
		return
	}
	m.failed(target, "")
}

// seedStartup is how long a seed that was started together with this node may take to listen.
const seedStartup = 10 * time.Second

// failed tells why a target could not be joined, when that is news.
func (m *Membership) failed(target, reason string) {
	starting := strings.HasSuffix(reason, "connection refused") && m.o.Now().Sub(m.started) < seedStartup
	if m.ctx.Err() != nil || starting {
		return
	}
	m.mu.Lock()
	before := m.failure[target]
	if len(m.failure) > 4*maxKnown {
		clear(m.failure)
	}
	m.failure[target] = reason
	m.mu.Unlock()
	switch {
	case reason == before:
	case reason == "":
		m.log.Info("gossip: joined", "through", target)
	case before == "" && slices.Contains(m.o.Seeds, target):
		m.log.Warn("gossip: cannot join seed; retrying", "seed", target, "reason", reason)
	default:
		m.log.Debug("gossip: cannot join node", "address", target, "reason", reason)
	}
}

// joinError says in one line why a join failed, with what most often is behind it.
func joinError(err error) string {
	// Memberlist makes a list of it, a line for each address; here it is one.
	text := strings.TrimSpace(err.Error())
	text = strings.TrimPrefix(strings.TrimSpace(text[strings.LastIndex(text, "\n")+1:]), "* ")
	switch {
	case strings.HasSuffix(text, "EOF"), strings.Contains(text, "connection reset"):
		return text + " (the peer closed the connection; check that the cluster names match)"
	case strings.Contains(text, "no installed keys could decrypt"), strings.Contains(text, "encrypt"):
		return text + " (check that the gossip keys match)"
	}
	return text
}
