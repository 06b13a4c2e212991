package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/granary-dev/granary/client"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// cluster is one or more Granary processes, with default settings unless the variant has others.
type cluster struct {
	v         variant
	host      *host
	addresses []string
	ports     []string // three for each node: clients, peers and gossip
	transport http.Transport
}

func startCluster(ctx context.Context, h *host, v variant) (*cluster, error) {
	c := &cluster{v: v, host: h}
	h.onClose(c.transport.CloseIdleConnections)
	h.environ = []string{fmt.Sprint("GRANARY_NODES_PER_HOST=", max(v.hostShares, v.nodes))}
	if v.quota > 0 {
		h.environ = append(h.environ, fmt.Sprint("GOMAXPROCS=", math.Ceil(v.quota))) // Go would use at least two
	}
	var err error
	c.ports, err = freePorts(3 * v.nodes)
	if err != nil {
		return nil, err
	}
	if v.nodes == 1 && v.background {
		if err := c.createStandalone(ctx); err != nil {
			return nil, err
		}
	}
	for n := range v.nodes {
		c.addresses = append(c.addresses, loopback(c.ports[3*n]))
		err = c.startNode(n)
		if err != nil {
			return nil, err
		}
	}
	for _, address := range c.addresses {
		if err := h.await(ctx, func(ctx context.Context) error { return c.ready(ctx, address) }); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// createStandalone fills the directory of the first node, which can then bootstrap alone although it has --join.
func (c *cluster) createStandalone(ctx context.Context) error {
	command := c.commandLine(0, "dev")
	cmd := c.host.command(ctx, command[0], command[1:]...)
	if err := cmd.Start(); err != nil {
		return err
	}
	err := c.host.await(ctx, func(ctx context.Context) error { return c.ready(ctx, loopback(c.ports[0])) })
	return errors.Join(err, cmd.Process.Signal(syscall.SIGTERM), cmd.Wait())
}

func (c *cluster) commandLine(n int, subcommand ...string) []string {
	v := c.v
	args := append(subcommand, "--listen", loopback(c.ports[3*n]), "--data-dir", dataDir(n),
		"--supervise=false", "--output=json") // no banner in the log
	if v.profile != "" || v.small {
		args = append(args, "--profiles")
	}
	if v.wallets.enabled {
		args = append(args, "--seal-size", walletSealSize)
	}
	if v.shards > 0 {
		args = append(args, fmt.Sprint("--shards=", v.shards))
	}
	return slices.Concat([]string{v.binary.path}, args, v.binary.flags)
}

func (c *cluster) startNode(n int) error {
	v, command := c.v, c.commandLine(n, c.startCommand(n)...)
	if v.quota > 0 {
		group, err := newCgroup(cgroupRoots, v.quota)
		if err != nil {
			return err
		}
		c.host.onClose(group.remove)
		command = group.wrap(command)
	}
	return c.host.start(syscall.SIGKILL, command[0], command[1:]...)
}

// startCommand returns the subcommand of node n, with the flags that make it a member.
func (c *cluster) startCommand(n int) []string {
	if c.v.nodes == 1 && !c.v.background { // no other node will join
		return []string{"dev"}
	}
	args := []string{"start", "--insecure", "--node-name", fmt.Sprint("n", n), "--join", loopback(c.ports[2]),
		"--listen-peer", loopback(c.ports[3*n+1]), "--listen-gossip", loopback(c.ports[3*n+2])}
	if n < c.v.nodes && c.v.nodes > 1 {
		args = append(args, "--bootstrap-expect", strconv.Itoa(c.v.nodes))
	}
	return args
}

// dataDir is relative to the host's directory.
func dataDir(node int) string { return fmt.Sprint("data", node) }

// cli runs a command of the binary against the first node.
func (c *cluster) cli(ctx context.Context, args ...string) error {
	flags := []string{"--target", c.addresses[0], "--timeout", settleTimeout.String()}
	err := c.host.command(ctx, c.v.binary.path, slices.Concat(args, flags)...).Run()
	if err != nil {
		return fmt.Errorf("granary %s: %w", strings.Join(args, " "), err)
	}
	return nil
}

// ready checks that every shard is fully replicated and that each node leads its share.
func (c *cluster) ready(ctx context.Context, address string) error {
	conn, err := client.Dial(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	s, err := granaryv1.NewClusterServiceClient(conn).Status(ctx, &granaryv1.StatusRequest{})
	if err != nil {
		return err
	}
	if int(s.NodesUp) != c.v.nodes || s.Shards == 0 || s.ShardsLed != s.Shards || s.Moves > 0 ||
		int(s.FailuresSurvived) != min((c.v.nodes-1)/2, 1) {
		return fmt.Errorf("the cluster has not settled: %v", s)
	}
	list, err := granaryv1.NewClusterServiceClient(conn).ListNodes(ctx, &granaryv1.ListNodesRequest{})
	for _, node := range list.GetNodes() {
		if int(node.ShardsLed) < int(s.Shards)/c.v.nodes-1 {
			return fmt.Errorf("a node leads only %d of %d shards", node.ShardsLed, s.Shards)
		}
	}
	return err
}

func (c *cluster) fetch(ctx context.Context, address, path string, timeout time.Duration) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := (&http.Client{Transport: &c.transport, Timeout: timeout}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

// metrics has the values of each metric on all nodes, whatever their labels.
type metrics map[string][]float64

func (m metrics) sum(name string) (sum float64) {
	for _, value := range m[name] {
		sum += value
	}
	return sum
}

// The metrics that every release has, and those of sealing, which older ones lack.
const (
	mallocsMetric    = "go_memstats_mallocs_total"
	allocBytesMetric = "go_memstats_alloc_bytes_total"
	sealedMetric     = "granary_archive_written_segments_total"
	debtMetric       = "granary_sealing_debt_segments"
)

func (c *cluster) metrics(ctx context.Context) (metrics, error) {
	m := metrics{}
	for _, address := range c.addresses {
		text, err := c.fetch(ctx, address, "/metrics", stallTimeout)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 1 && words[0] != "#" {
				name, _, _ := strings.Cut(words[0], "{")
				value, err := strconv.ParseFloat(words[len(words)-1], 64)
				if err != nil {
					return nil, fmt.Errorf("metric %s: %w", name, err)
				}
				m[name] = append(m[name], value)
			}
		}
	}
	for _, name := range []string{mallocsMetric, allocBytesMetric} {
		if len(m[name]) < len(c.addresses) {
			return nil, fmt.Errorf("the metric %s is missing", name)
		}
	}
	return m, nil
}

func (c *cluster) profile(ctx context.Context, file string, d time.Duration) error {
	path := fmt.Sprint("/debug/pprof/profile?seconds=", max(int(d.Seconds()), 1))
	data, err := c.fetch(ctx, c.addresses[0], path, d+stallTimeout)
	if err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o644)
}
