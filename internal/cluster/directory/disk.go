package directory

import granaryv1 "github.com/granary-dev/granary/proto/granary/v1"

func diskFull(l *granaryv1.NodeLoad) bool {
	return l.GetRefusesEvents() && l.GetDiskFreeBytes() < l.GetDiskReserveBytes()
}

// DiskFull reports whether a node's disk is down to its reserve, and whether the node has reported recently.
func (d *Directory) DiskFull(node uint64) (full, known bool) {
	l, known := d.NodeLoad(node)
	return diskFull(l), known
}

// AnyDiskFull reports whether a node has recently reported that its disk is down to its reserve.
func (d *Directory) AnyDiskFull() bool {
	now := d.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.nodes {
		if l, _ := n.load.get(now); diskFull(l) {
			return true
		}
	}
	return false
}
