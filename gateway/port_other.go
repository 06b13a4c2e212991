//go:build !linux

package gateway

import "net"

// peerClosed cannot tell without reading the request.
func peerClosed(net.Conn) bool { return false }
