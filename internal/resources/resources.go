// Package resources reports how much CPU and memory the machine and its cgroups (v1 or v2) allow this process.
// The Go runtime rounds a CPU quota up to at least 2, and automemlimit reads only memory, but load is measured against
// the exact quota.
package resources

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// Limits are the resources available to a process.
type Limits struct {
	// CPUs is the number of usable CPUs or the cgroup quota, whichever is lower. It may be a fraction.
	CPUs float64
	// Memory is the machine's memory or the cgroup limit in bytes, whichever is lower; 0 if both are unknown.
	Memory uint64
}

// Cores is CPUs rounded up.
func (l Limits) Cores() int { return int(math.Ceil(l.CPUs)) }

// WithCPUs lowers CPUs to a share that no cgroup enforces, such as a pod's request. Zero changes nothing.
func (l Limits) WithCPUs(share float64) Limits {
	if share > 0 {
		l.CPUs = min(l.CPUs, share)
	}
	return l
}

// Current reads the limits of this process. They change when its container is resized.
func Current() Limits { return read("/", runtime.NumCPU()) }

// read finds the limits in the file tree at root. A missing or malformed file sets no limit.
func read(root string, cpus int) Limits {
	l := Limits{CPUs: float64(cpus)}
	proc, err := procfs.NewFS(filepath.Join(root, "proc"))
	if err != nil {
		return l
	}
	if info, err := proc.Meminfo(); err == nil && info.MemTotalBytes != nil {
		l.Memory = *info.MemTotalBytes
	}
	for _, dir := range cgroupDirs(proc) {
		file := func(name string) string {
			text, _ := os.ReadFile(filepath.Join(root, dir, name))
			return string(text)
		}
		quota, period, _ := strings.Cut(file("cpu.max"), " ")
		l.limitCPUs(quota, period)
		l.limitCPUs(file("cpu.cfs_quota_us"), file("cpu.cfs_period_us"))
		l.limitMemory(file("memory.max"))
		l.limitMemory(file("memory.limit_in_bytes"))
		// Cgroup v1 also reports the limit of ancestors that a container cannot see.
		for line := range strings.Lines(file("memory.stat")) {
			if limit, ok := strings.CutPrefix(line, "hierarchical_memory_limit "); ok {
				l.limitMemory(limit)
			}
		}
	}
	return l
}

func (l *Limits) limitCPUs(quota, period string) {
	if q, p := parseLimit(quota), parseLimit(period); q > 0 && p > 0 {
		l.CPUs = min(l.CPUs, float64(q)/float64(p))
	}
}

func (l *Limits) limitMemory(limit string) {
	if n := parseLimit(limit); n > 0 && (l.Memory == 0 || n < l.Memory) {
		l.Memory = n
	}
}

// parseLimit returns 0 for "unlimited", which the kernel writes as "max", -1 or a number close to 2^63.
func parseLimit(text string) uint64 {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 62)
	if err != nil {
		return 0
	}
	return n
}

// cgroupDirs lists the directories of the process's CPU and memory cgroups and of their visible ancestors.
func cgroupDirs(proc procfs.FS) (dirs []string) {
	self, err := proc.Self()
	if err != nil {
		return nil
	}
	groups, _ := self.Cgroups()
	mounts, _ := self.MountInfo()
	for _, group := range groups {
		for _, mount := range mounts {
			if !mountedAt(group, mount) {
				continue
			}
			// A container may have only its own subtree mounted.
			rel, err := filepath.Rel(unescape(mount.Root), group.Path)
			if err != nil || !filepath.IsLocal(rel) {
				continue
			}
			top := unescape(mount.MountPoint)
			for dirs = append(dirs, top); rel != "."; rel = filepath.Dir(rel) {
				dirs = append(dirs, filepath.Join(top, rel))
			}
		}
	}
	return dirs
}

func mountedAt(group procfs.Cgroup, mount *procfs.MountInfo) bool {
	if group.HierarchyID == 0 {
		return mount.FSType == "cgroup2"
	}
	return mount.FSType == "cgroup" && slices.ContainsFunc(group.Controllers, func(name string) bool {
		_, ok := mount.SuperOptions[name]
		return ok && (name == "cpu" || name == "memory")
	})
}

// unescape decodes a path of mountinfo. Names of systemd units often contain backslashes.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
