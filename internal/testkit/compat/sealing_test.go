//go:build compat

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
)

// seal moves all history of a stopped node into segments, and leaves the node running. It kills the node once when the
// first segment is being written, and once when the first floor has risen.
func (c *cluster) seal(n *fleet.Node, shared bool) {
	t, dir := c.t, filepath.Join(n.Data, "segments")
	if shared {
		dir = filepath.Join(filepath.Dir(c.link), "archive")
		c.archive = "file://" + dir
	}
	config, err := os.ReadFile(n.Config)
	must(t, err)
	must(t, os.WriteFile(n.Config,
		fmt.Appendf(config, "archive: {url: %q, seal_size: 64KiB, seal_age: 1s}\n", c.archive), 0o600))

	writing := func() bool {
		files, _ := filepath.Glob(filepath.Join(dir, "*", "[0-9]", "*"))
		return len(files) > 0
	}
	for _, reached := range []func() bool{writing, func() bool { return c.sealedEntries(n) > 0 }} {
		c.start(n, current)
		for deadline := time.Now().Add(timeout); !reached(); time.Sleep(2 * time.Millisecond) {
			must(t, expect(time.Now().Before(deadline), "sealing makes no progress"))
		}
		c.stop(n, syscall.SIGKILL)
		c.verify(n)
	}
	c.start(n, current)
	c.awaitHealthy()
	c.compact(n)
}

func (c *cluster) compact(n *fleet.Node) {
	run(c.t, "", current.binary, "storage", "compact", "--wait", "--target", n.API)
	floors := c.floors(n)
	must(c.t, expect(len(floors) >= shards && !slices.Contains(floors, 0), "floors: %v", floors))
}

// floors returns the floor of each shard. It is empty while the node starts.
func (c *cluster) floors(n *fleet.Node) (floors []int) {
	response, _ := call(n, "StorageService/GetStorage", object{})
	all, _ := response["shards"].([]any)
	for _, shard := range all {
		text, _ := shard.(object)["floor"].(string)
		floor, _ := strconv.Atoi(text) // JSON omits 0
		floors = append(floors, floor)
	}
	return floors
}

func (c *cluster) sealedEntries(n *fleet.Node) (sum int) {
	for _, floor := range c.floors(n) {
		sum += floor
	}
	return sum
}
