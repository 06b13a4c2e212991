//go:build !linux

package transport

func retransmitsOf(uintptr) uint64 { return 0 }
