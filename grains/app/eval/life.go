package eval

// Life is the time from a key's first record until its time to live deletes it. All times are journal times, so the
// time of an event plays no part. Every record renews a life: an event that the key owns or counts, and a mark.
type Life struct {
	// TTL is 0 for a key that never expires.
	TTL           int64
	Born, Renewed int64
}

// Expired reports whether the key was deleted by a time.
func (l Life) Expired(now int64) bool { return l.TTL != 0 && now > l.Renewed+l.TTL }

// Renew notes a record.
func (l *Life) Renew(now int64) { l.Renewed = max(l.Renewed, now) }

// Predates reports whether an event belongs to an earlier life than the one that began at born, because it arrived at
// least a time to live before. Its label then neither counts in the key nor creates it.
func Predates(arrived, born, ttl int64) bool { return ttl > 0 && born >= NextLife(arrived, ttl) }

// NextLife returns the earliest birth that an event [Predates], or 0 for a key that never expires.
func NextLife(arrived, ttl int64) int64 {
	if ttl == 0 {
		return 0
	}
	return arrived + ttl
}
