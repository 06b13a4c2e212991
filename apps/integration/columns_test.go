package integration

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

const selectPayments = "SELECT group_concat(id, ' ' ORDER BY id) FROM pay_payment_decisions"

// localCopies returns those of the first node. Each must have its segment.
func (c *cluster) localCopies() (copies []string) {
	c.T.Helper()
	var files []string
	c.Must(filepath.WalkDir(c.dirs[0], func(path string, _ fs.DirEntry, _ error) error {
		files = append(files, path)
		return nil
	}))
	for _, path := range files {
		if !strings.HasSuffix(path, layout.ColumnsOf("")) {
			continue
		}
		copies = append(copies, path)
		if !slices.ContainsFunc(files, func(segment string) bool { return layout.ColumnsOf(segment) == path }) {
			c.T.Errorf("%s has outlived its segment", path)
		}
	}
	return copies
}

func (c *cluster) expectPayments(want string) {
	c.T.Helper()
	before := scan.ColumnRowsRead()
	c.Expect(fmt.Sprint(c.SelectTexts(selectPayments)), "["+want+"]")
	if scan.ColumnRowsRead() == before {
		c.T.Error("the query has read no columnar copy")
	}
}

func TestLocalCopiesFollowErasureAndExpiry(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(10 * oneDay)})
		c.SendPayments("pay", sample.Payment(1, "ada", "s"), sample.Payment(2, "bob", "s"))
		c.compact()
		c.expectPayments("1 2")
		expectReplaced := func(before []string) {
			t.Helper()
			after := c.localCopies()
			if !slices.ContainsFunc(before, func(path string) bool { return !slices.Contains(after, path) }) {
				t.Errorf("all of %v remain", before)
			}
		}

		before := c.localCopies()
		c.deleteCard("bob")
		c.Expect(fmt.Sprint(c.SelectTexts(selectPayments)), "[1]") // a copy is not read until its redactions are carried out
		c.compact()
		c.expectPayments("1")
		expectReplaced(before)

		c.pass(8 * oneDay)
		c.SendPayments("pay", sample.Payment(3, "ada", "s"))
		c.compact()
		c.restartAfter(0)
		c.expectPayments("1 3")
		before = c.localCopies()
		c.pass(4 * oneDay)
		c.compact()
		c.expectPayments("3")
		expectReplaced(before)
		c.stopAndVerify()
	})
}

func TestCopiesWaitForDiskSpace(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		disk := &testdisk.Volume{FS: vfs.Default}
		c := newDecidingCluster(t, onVolume(disk))
		c.SendPayments("pay", sample.Payment(1, "ada", "s"), sample.Payment(2, "bob", "s"))
		disk.Size.Store(disk.Used() + testdisk.Reserve*3/4)
		c.awaitDiskFull(true)
		c.compact()
		if copies := c.localCopies(); len(copies) > 0 {
			t.Errorf("the full disk has %v", copies)
		}
		c.Expect(fmt.Sprint(c.SelectTexts(selectPayments)), "[1 2]")

		disk.Size.Store(0)
		testkit.Eventually(t, "all copies are written", func() bool { return c.storage(0).Nodes[0].PendingColumns == 0 })
		c.expectPayments("1 2")
	})
}
