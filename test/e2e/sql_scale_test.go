//go:build sql && linux

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// TestSQLScale prints the speed of scans and the nodes' memory for a tenth of the rows and for all of them.
func TestSQLScale(t *testing.T) {
	if os.Getenv("SQL_SCALE") == "" {
		t.Skip("set SQL_SCALE=1 to measure")
	}
	lines, c := handbookLines(t), startSQLCluster(t)
	for _, rows := range []int{len(lines) / 10, len(lines) - 1} {
		c.load(lines[:1+rows])
		c.stop(syscall.SIGTERM) // releases the memory of the import
		c.start()
		for _, q := range []struct{ name, text string }{
			{"cold sum", "SELECT count(*), sum(amount_cents) FROM account_charged"},
			{"sum", "SELECT count(*), sum(amount_cents) FROM account_charged"},
			{"group", "SELECT count(*) FROM (SELECT merchant, max(event_time) FROM account_charged GROUP BY merchant)"},
			{"join", "SELECT sum(fraud) FROM account_charged JOIN account_labelled USING (key, transaction_id)"},
		} {
			for _, node := range c.nodes {
				must(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", node.Process.Pid), []byte("5"), 0)) // resets the peak
			}
			before, start := c.memory("VmRSS"), time.Now()
			c.next = -1 // the first node runs the query
			c.run("sql", q.text)
			t.Logf("%9d rows, %-8s %9.0f rows/s; MiB per node: %v before, %v at the peak",
				rows, q.name, float64(rows)/time.Since(start).Seconds(), before, c.memory("VmHWM"))
		}
	}
}

func (c *sqlCluster) memory(field string) (mebibytes []int) {
	for _, node := range c.nodes {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", node.Process.Pid))
		must(c.t, err)
		kibibytes, err := strconv.Atoi(string(regexp.MustCompile(field + `:\s*(\d+)`).FindSubmatch(status)[1]))
		must(c.t, err)
		mebibytes = append(mebibytes, kibibytes>>10)
	}
	return mebibytes
}
