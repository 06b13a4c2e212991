//go:build !cgo

package node

// OutsideHeap is how much memory a node takes from the C library, and not from Go's heap: nothing, where the binary is built without cgo.
const OutsideHeap = 0
