//go:build !linux

package supervise

import "net"

// shared returns the listener unchanged, because only Linux can shut a listening socket down.
func shared(l net.Listener) net.Listener { return l }
