package transport

import "time"

// unreachableEvery is how often the receiver is told that messages of Raft for a node are dropped.
const unreachableEvery = 100 * time.Millisecond

func (t *Transport) wakeTeller() {
	select {
	case t.notify <- struct{}{}:
	default:
	}
}

// tell tells the receiver what becomes of the peers. It is one goroutine, so that Up and Down of a node come in order, and
// apart from those that send and those that read, so that none of them waits for it.
func (t *Transport) tell() {
	again := time.NewTimer(time.Hour)
	defer again.Stop()
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-t.notify:
		case <-again.C:
		}
		t.mu.Lock()
		peers := make([]*peer, 0, len(t.peers))
		for _, p := range t.peers {
			peers = append(peers, p)
		}
		t.mu.Unlock()
		for _, p := range peers {
			if p.tell() {
				again.Reset(unreachableEvery)
			}
		}
	}
}

// tell tells what is new of a peer. It returns true if something is left for later.
func (p *peer) tell() (later bool) {
	now := time.Now()
	p.mu.Lock()
	if !p.news {
		p.mu.Unlock()
		return false
	}
	fell, up := p.fell, p.linked()
	down := fell || p.told && !up
	var hello Hello
	if up {
		hello = p.out.hello
	}
	rise := up && (down || !p.told)
	p.told, p.fell = up, false
	drop := p.dropped && now.Sub(p.silent) >= unreachableEvery
	if drop {
		p.dropped, p.silent = false, now
	}
	gone := p.refused && p.in == nil
	p.refused = false
	later = p.dropped
	p.news = later
	p.mu.Unlock()
	r := p.t.o.Receiver
	if down {
		r.Down(p.node)
	}
	if rise {
		r.Up(hello)
	}
	if drop {
		r.Unreachable(p.node)
	}
	if r, ok := r.(RefusalReceiver); ok && gone {
		r.Refused(p.node)
	}
	return later
}
