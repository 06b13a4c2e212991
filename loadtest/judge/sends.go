package judge

import "github.com/granary-dev/granary/loadtest/workload"

// sends holds what was received to what is in the lists of those who sent it.
func (c *check) sends() {
	for _, key := range c.keys {
		g := c.final[key]
		if g.Uncounted > 0 {
			c.report(Sends, key, nil, "%d sends were counted but not recorded: too many to check", g.Uncounted)
		}
		last := map[string]*fate{} // of each sender
		for _, value := range g.Received {
			c.receive(key, value, last)
		}
	}
	for _, key := range c.keys {
		for _, value := range c.final[key].Values {
			f := c.fate(value)
			if f == nil || f.arrived > 0 {
				continue
			}
			if r := c.append(f); r.Key == key && r.To != "" {
				c.report(Sends, r.To, []int{f.record}, "%s is in the list of its sender %s, but was not received",
					workload.FormatValue(value), key)
			}
		}
	}
}

// receive looks at one value that was received. last are the latest values of each sender that were received before.
func (c *check) receive(key string, value uint64, last map[string]*fate) {
	f := c.fate(value)
	switch {
	case f == nil:
		c.report(Sends, key, nil, "%s was received, but was never sent", workload.FormatValue(value))
		return
	case c.append(f).To != key:
		c.report(Sends, key, []int{f.record}, "%s was received, but was not sent to this grain",
			workload.FormatValue(value))
		return
	}
	f.arrived++
	from := c.append(f).Key
	switch {
	case f.arrived > 1:
		c.report(Sends, key, []int{f.record}, "%s was received %d times", workload.FormatValue(value), f.arrived)
	case f.place < 0:
		c.report(Sends, key, []int{f.record}, "%s was received, but is not in the list of its sender %s",
			workload.FormatValue(value), from)
	default:
		if before := last[from]; before != nil && before.place > f.place {
			c.report(SendOrder, key, []int{before.record, f.record},
				"%s was received after %s, but %s sent them in the opposite order",
				workload.FormatValue(value), workload.FormatValue(c.append(before).Value), from)
		}
		last[from] = f
	}
}

// balances counts all amounts again. Values that nobody appended have none.
func (c *check) balances() {
	sum := int64(0)
	for _, key := range c.keys {
		g := c.final[key]
		want := int64(0)
		for _, value := range g.Received {
			if f := c.fate(value); f != nil {
				want += c.append(f).Amount
			}
		}
		for _, value := range g.Values {
			if f := c.fate(value); f != nil {
				want -= c.append(f).Amount
			}
		}
		if g.Balance != want {
			c.report(Balances, key, nil, "the balance is %d, but received minus sent is %d", g.Balance, want)
		}
		sum += g.Balance
	}
	if sum != 0 {
		c.report(Balances, "", nil, "balances sum to %d instead of 0", sum)
	}
}
