package resources

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

type files map[string]string

const (
	machineMemory = 24 << 30
	mountV2       = "30 20 0:26 / /cg rw - cgroup2 cgroup2 rw\n"
)

func mountV1(root string) string {
	return "31 20 0:27 " + root + " /cg/cpu rw shared:9 - cgroup cgroup rw,cpu,cpuacct\n" +
		"32 20 0:28 " + root + " /cg/mem rw - cgroup cgroup rw,memory\n"
}

// readTree returns the limits on a fake machine with 16 CPUs.
func readTree(t *testing.T, cgroup, mounts string, tree files) Limits {
	root := t.TempDir()
	tree["proc/7/cgroup"], tree["proc/7/mountinfo"], tree["proc/meminfo"] = cgroup, mounts, "MemTotal: 25165824 kB\n"
	for name, text := range tree {
		name = filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("7", filepath.Join(root, "proc/self")); err != nil {
		t.Fatal(err)
	}
	return read(root, 16)
}

func TestLimits(t *testing.T) {
	const v1 = "4:memory:/pod/c\n3:cpu,cpuacct:/pod/c\n0::/\n"
	machine := Limits{16, machineMemory}
	for _, c := range []struct {
		name, cgroup, mounts string
		tree                 files
		want                 Limits
	}{
		{"no cgroups", "", "", files{}, machine},
		{"v2 unlimited", "0::/\n", mountV2, files{"cg/cpu.max": "max 100000\n", "cg/memory.max": "max\n"}, machine},
		{"v2 namespace", "0::/\n", mountV2,
			files{"cg/cpu.max": "50000 100000\n", "cg/memory.max": "4096\n"}, Limits{0.5, 4096}},
		{"v2 tighter parent", "0::/pod/c\n", mountV2, files{
			"cg/pod/cpu.max": "250000 100000\n", "cg/pod/memory.max": "4096\n", "cg/other/memory.max": "1\n",
			"cg/pod/c/cpu.max": "400000 100000\n", "cg/pod/c/memory.max": "8192\n"}, Limits{2.5, 4096}},
		{"v2 above the machine", "0::/\n", mountV2,
			files{"cg/cpu.max": "6400000 100000\n", "cg/memory.max": "99999999999\n"}, machine},
		{"malformed", "0::/\n", mountV2, files{"cg/cpu.max": "5 0", "cg/memory.max": "4G"}, machine},
		{"v1 unlimited", v1, mountV1("/"), files{
			"cg/cpu/cpu.cfs_quota_us": "-1\n", "cg/cpu/cpu.cfs_period_us": "100000\n",
			"cg/mem/memory.limit_in_bytes": "9223372036854771712\n"}, machine},
		{"v1 beside v2", v1, mountV1("/") + mountV2, files{
			"cg/cpu/pod/c/cpu.cfs_quota_us": "75000\n", "cg/cpu/pod/c/cpu.cfs_period_us": "50000\n",
			"cg/mem/pod/memory.limit_in_bytes": "4096\n"}, Limits{1.5, 4096}},
		{"v1 subtree with hidden parent", v1, mountV1("/pod/c"), files{
			"cg/cpu/cpu.cfs_quota_us": "25000\n", "cg/cpu/cpu.cfs_period_us": "100000\n",
			"cg/mem/memory.stat": "rss 1\nhierarchical_memory_limit 4096\n"}, Limits{0.25, 4096}},
		{"v1 foreign subtree", v1, mountV1("/other"), files{"cg/mem/memory.limit_in_bytes": "4096\n"}, machine},
		{"v1 escaped name", `4:memory:/a\x2db`, mountV1(`/a\134x2db`),
			files{"cg/mem/memory.limit_in_bytes": "4096\n"}, Limits{16, 4096}},
	} {
		if got := readTree(t, c.cgroup, c.mounts, c.tree); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
	if got := read(t.TempDir(), 3); got != (Limits{CPUs: 3}) {
		t.Errorf("without /proc: got %+v", got)
	}
}

func FuzzLimits(f *testing.F) {
	f.Add("0::/a\n", "50000 100000\n", "4096\n")
	f.Fuzz(func(t *testing.T, cgroup, cpu, memory string) {
		l := readTree(t, cgroup, mountV2, files{"cg/a/cpu.max": cpu, "cg/a/memory.max": memory})
		if l.Cores() < 1 || l.Cores() > 16 || l.Memory == 0 || l.Memory > machineMemory {
			t.Fatalf("limits out of range: %+v", l)
		}
	})
}
