//go:build !unix

package metrics

// cpuTime that this process has used is not known here.
func cpuTime() int64 { return 0 }
