package queue

import brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"

// admitCounting admits scans, and counts the filter's failures that the cursors have passed. So each counts once,
// although scans overlap and the window may fill up.
func (s state) admitCounting(scans []*brokerv1.Scan) {
	from := make([]*brokerv1.Point, len(scans))
	for i, scan := range scans {
		from[i] = s.Cursors[scan.Shard-1].Point
	}
	s.admit(scans)
	for i, scan := range scans {
		for _, run := range scan.Failed {
			for p, n := pointAt(run, 0), run.Failures; n > 0; p.Item, n = p.Item+1, n-1 {
				if !Before(p, from[i]) && Before(p, s.Cursors[scan.Shard-1].Point) {
					s.FilterFailures, s.FilterError = s.FilterFailures+1, scan.FilterError
				}
			}
		}
	}
}
