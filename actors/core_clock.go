package actors

// slewDivisor sets how much journal time is slowed while it is ahead of the clock: by one part in 20.
const slewDivisor = 20

// journalClock is the time that the next record gets, in Unix microseconds. It follows the node's clock. While it is
// ahead of that clock it advances with elapsed time, slightly slowed, so reminders keep firing and the two converge.
type journalClock struct {
	wall int64 // the node's clock at the last step
	time int64
}

// at returns the journal time for a reading of the node's clock.
func (c journalClock) at(now int64) int64 {
	if now >= c.time || c.time == c.wall { // only a record, not a reading, holds journal time ahead
		return now
	}
	// A shard steps at least once per slumber, so a longer interval is a clock adjustment.
	elapsed := min(max(now-c.wall, 0), slumber)
	return c.time + elapsed*(slewDivisor-1)/slewDivisor
}

// clock returns the time that a turn would have now.
func (c *core) clock(now int64) int64 { return max(c.journal.at(now), c.time, c.index.LastTime()) }

// advance returns the time of the next record, which is never before the previous record or the sending turn.
func (c *core) advance(now, sender int64) int64 {
	c.time = max(c.clock(now), sender)
	c.journal.time = c.time
	return c.time
}

// Now returns the node's clock in Unix microseconds.
func (w Writer) Now() int64 { return w.now }
