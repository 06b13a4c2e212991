package sim

import "time"

// rivals are two nodes that both lead a shard: one was elected in a later term, and the other does not know it yet. Clients use both
// for a moment. They write more at the new one and read more at the old one, for that is where a read of the past would show.
type rivals struct {
	old, new int // machines
	until    time.Duration
}

// rivalry is how long clients make use of two leaders at most: about as long as one that hears nobody goes on leading.
const rivalry = 2 * time.Second

// rival looks whether another node still leads what one has just begun to lead.
func (c *cluster) rival(s *shard) {
	for machine, o := range c.nodes {
		if o == nil || o == s.node || !o.alive || c.healed {
			continue
		}
		if d := o.driver(s.Shard); d == nil {
			continue
		} else if m := d.Machine(); m != nil && m.Leading() && m.Term() < s.Machine().Term() {
			c.trace("n%d still leads s%d, in term %d", o.self, s.Shard, m.Term())
			c.rivals = rivals{machine, s.node.id, c.now + rivalry}
			c.report.Rivals++
		}
	}
}

// door is the machine that a client uses for a read or a write.
func (c *cluster) door(reads bool) int {
	if r := c.rivals; c.now < r.until && c.chance(0.8) {
		if reads {
			return r.old
		}
		return r.new
	}
	return c.machine()
}
