//go:build sql && unix

package e2e

import (
	"bufio"
	"compress/gzip"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/loadtest/transactions"
)

// handbookLines returns the header and rows of SQL_FILE, up to SQL_ROWS. Without a file it generates them.
func handbookLines(t *testing.T) (lines []string) {
	path, limit := os.Getenv("SQL_FILE"), 1<<31-1
	if text := os.Getenv("SQL_ROWS"); text != "" {
		var err error
		limit, err = strconv.Atoi(text)
		must(t, err)
	} else if path == "" {
		limit = 20_000
	}
	if path == "" {
		return generateLines(t, limit)
	}
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	var in io.Reader = f
	if strings.HasSuffix(path, ".gz") {
		in, err = gzip.NewReader(f)
		must(t, err)
	}
	scanner := bufio.NewScanner(in)
	for len(lines) <= limit && scanner.Scan() {
		lines = append(lines, scanner.Text())
	}
	must(t, scanner.Err())
	return lines
}

func generateLines(t *testing.T, rows int) []string {
	lines := []string{"TRANSACTION_ID,TX_DATETIME,CUSTOMER_ID,TERMINAL_ID,TX_AMOUNT,TX_FRAUD,TX_FRAUD_SCENARIO"}
	source := transactions.Generate(transactions.Parameters{Customers: 1000, Terminals: 2000, Seed: 1})
	for id := range rows {
		tx, err := source.Next()
		must(t, err)
		lines = append(lines, fmt.Sprintf("%d,%s,%d,%d,%.2f,%d,%d", id, tx.Time.UTC().Format(time.DateTime),
			tx.Customer, tx.Terminal, float64(tx.Cents)/100, min(tx.Scenario, 1), tx.Scenario))
	}
	return lines
}

// sqlCluster is three nodes in a directory. Unlike a shell, it has no time limit, because a file may be large.
type sqlCluster struct {
	t           *testing.T
	dir, prefix string
	flags       []string
	nodes       []*exec.Cmd
	next        int
}

func startSQLCluster(t *testing.T, flags ...string) *sqlCluster {
	c := &sqlCluster{t: t, dir: t.TempDir(), prefix: reservePorts(t), flags: flags}
	t.Cleanup(func() { c.stop(syscall.SIGKILL) })
	c.start()
	return c
}

func (c *sqlCluster) address(node, port int) string {
	return fmt.Sprintf("%s%d8%d", c.prefix, node, port)
}

func (c *sqlCluster) command(args ...string) *exec.Cmd {
	binary, err := os.Executable()
	must(c.t, err)
	cmd := exec.Command(binary, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GRANARY_") })
	cmd.Env, cmd.Dir = append(cmd.Env, asNode+"=demo"), c.dir
	return cmd
}

func (c *sqlCluster) start() {
	for n := range 3 {
		node := c.command(append([]string{"start", "--supervise=false", "--insecure", "--bootstrap-expect", "3",
			"--data-dir", fmt.Sprint("n", n), "--join", c.address(0, 2) + "," + c.address(1, 2) + "," + c.address(2, 2),
			"--listen", c.address(n, 0), "--listen-peer", c.address(n, 1), "--listen-gossip", c.address(n, 2),
		}, c.flags...)...)
		node.Stderr = c.t.Output()
		must(c.t, node.Start())
		c.nodes = append(c.nodes, node)
	}
	for range c.nodes {
		c.await("SELECT 1 FROM account WHERE _seq = 0 UNION SELECT 1", "1")
	}
}

func (c *sqlCluster) stop(signal syscall.Signal) {
	for _, node := range c.nodes {
		_ = node.Process.Signal(signal)
	}
	for _, node := range c.nodes {
		_ = node.Wait()
	}
	c.nodes = nil
}

func outputOf(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%v: %w\n%s", cmd.Args[1:], err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// try runs a command against each node in turn.
func (c *sqlCluster) try(args ...string) (string, error) {
	c.next++
	return outputOf(c.command(append(args, "--target", c.address(c.next%3, 0), "--timeout", "30m")...))
}

func (c *sqlCluster) run(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	must(c.t, err)
	return out
}

// await repeats a query until its only value is want.
func (c *sqlCluster) await(query, want string) {
	c.t.Helper()
	for deadline := time.Now().Add(10 * time.Minute); ; time.Sleep(300 * time.Millisecond) {
		out, err := c.try("sql", "-o", "csv", query)
		if strings.HasSuffix(out, "\n"+want) {
			return
		} else if time.Now().After(deadline) {
			c.t.Fatalf("%s: got %q, %v; want %s", query, out, err, want)
		}
		c.next-- // the same node again, so that three calls wait for all three
	}
}

// load imports the lines as tx.csv, and waits for the events that they cause. Rows of an earlier call are skipped.
func (c *sqlCluster) load(lines []string) {
	must(c.t, os.WriteFile(filepath.Join(c.dir, "tx.csv"), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	c.run("import", "transactions", "tx.csv", "--live")
	c.await("SELECT count(*) FROM merchant_seen", fmt.Sprint(len(lines)-1))
}

func parseCSV(t *testing.T, text string) [][]string {
	records, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	must(t, err)
	return records[min(1, len(records)):]
}
