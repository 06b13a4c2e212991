//go:build cgo

package node

import "github.com/granary-dev/granary/persistence"

// OutsideHeap is how much memory a node takes from the C library, and not from Go's heap: the store's cache and its tables in memory,
// where the binary is built with cgo.
const OutsideHeap = persistence.DefaultCacheBytes
