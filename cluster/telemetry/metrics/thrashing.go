package metrics

// A node thrashes once reloads have been thrashShare of its turns for thrashSeconds. Fewer than minReloads per second
// cost nothing worth a warning.
const (
	thrashShare   = 0.1
	thrashSeconds = 30
	minReloads    = 10
)

// thrashing counts up while grains are reloaded often and down otherwise, so that the verdict does not flap.
type thrashing struct {
	seconds interval
	active  bool
}

// update takes rates per second.
func (t *thrashing) update(elapsed interval, reloads, turns float64) bool {
	if reloads < max(minReloads, thrashShare*turns) {
		elapsed = -elapsed
	}
	t.seconds = min(max(t.seconds+elapsed, 0), thrashSeconds)
	t.active = t.seconds == thrashSeconds || t.active && t.seconds > 0
	return t.active
}
