package gateway

import (
	"net"
	"time"
)

// pace slows the accepting of connections while callers give up, and reports whether a connection is worth serving.
// Each HTTP/1.1 caller that times out opens another one, which costs as much as several refusals. The others wait in
// the kernel's queue meanwhile, which costs nothing.
func (p *port) pace(c net.Conn) bool {
	controller := p.flow.Load()
	if controller == nil {
		return true
	}
	pause := controller.ConnectionPause(time.Now())
	if pause > 0 && peerClosed(c) {
		p.metrics.refusedConnections.Inc()
		return false
	}
	time.Sleep(pause)
	return true
}
