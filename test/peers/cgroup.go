package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// cgroupRoots are the usual mount points of the CPU controller in cgroup v1 and v2.
var cgroupRoots = []string{"/sys/fs/cgroup/cpu", "/sys/fs/cgroup"}

// quotaPeriod is in microseconds. With the default of 100 ms, a node would use its share at once and then stall.
const quotaPeriod = 10_000

// cgroup is the directory of a control group with a CPU quota.
type cgroup string

func newCgroup(roots []string, cores float64) (cgroup, error) {
	var problems error
	for _, root := range roots {
		dir, err := os.MkdirTemp(root, "granary-bench-")
		if err == nil {
			if err = cgroup(dir).limit(int(cores * quotaPeriod)); err == nil {
				return cgroup(dir), nil
			}
			cgroup(dir).remove()
		}
		problems = errors.Join(problems, err)
	}
	return "", fmt.Errorf("CPU quotas need a writable cgroup with the CPU controller; run as root, "+
		"or leave out the workloads with quotas:\n%w", problems)
}

func (g cgroup) limit(quota int) error {
	if err := g.set("cpu.cfs_period_us", fmt.Sprint(quotaPeriod)); err == nil {
		return g.set("cpu.cfs_quota_us", fmt.Sprint(quota))
	}
	return g.set("cpu.max", fmt.Sprint(quota, " ", quotaPeriod))
}

// set never creates the file, so it fails in a directory that is not a cgroup.
func (g cgroup) set(name, value string) error {
	f, err := os.OpenFile(filepath.Join(string(g), name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// wrap makes a command join the group before it starts, so that a node sees its quota when it sizes itself.
func (g cgroup) wrap(command []string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g)}, command...)
}

// remove needs the group's processes to have ended.
func (g cgroup) remove() {
	if err := os.Remove(string(g)); err != nil {
		fmt.Fprintln(os.Stderr, "warning:", err)
	}
}

// checkQuotas fails before the first run if a later one cannot get its quota.
func checkQuotas(plan []workload) error {
	for _, w := range plan {
		if i := slices.IndexFunc(w.variants, func(v variant) bool { return v.quota > 0 }); i >= 0 {
			group, err := newCgroup(cgroupRoots, w.variants[i].quota)
			if err != nil {
				return err
			}
			group.remove()
		}
	}
	return nil
}
