//go:build race

package node

// underRace: the race detector makes everything many times slower.
const underRace = true
