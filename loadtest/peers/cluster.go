package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// cluster is one or more Granary processes with default settings.
type cluster struct {
	v           variant
	host        *host
	addresses   []string
	credentials client.Credentials
	transport   http.Transport
}

func startCluster(ctx context.Context, h *host, v variant) (*cluster, error) {
	c := &cluster{v: v, host: h}
	h.onClose(c.transport.CloseIdleConnections)
	security := "--insecure"
	if v.tls {
		c.credentials.CertsDir = filepath.Join(h.dir, "certs")
		if err := h.command(ctx, v.binary.path, "cert", "init", c.credentials.CertsDir).Run(); err != nil {
			return nil, fmt.Errorf("granary cert init: %w", err)
		}
		security = "--certs-dir=" + c.credentials.CertsDir
	}
	ports, err := freePorts(3 * v.nodes)
	if err != nil {
		return nil, err
	}
	for n := range v.nodes {
		args := []string{"dev"}
		if v.nodes > 1 {
			args = []string{
				"start", security, "--node-name", fmt.Sprint("n", n), "--bootstrap-expect", strconv.Itoa(v.nodes),
				"--listen-peer", loopback(ports[3*n+1]), "--listen-gossip", loopback(ports[3*n+2]),
				"--join", loopback(ports[2]),
			}
		}
		c.addresses = append(c.addresses, loopback(ports[3*n]))
		args = append(args, "--listen", c.addresses[n], "--data-dir", fmt.Sprint("data", n), "--supervise=false",
			"--output=json") // no banner in the log
		if v.profile != "" {
			args = append(args, "--profiles")
		}
		if err := h.start(syscall.SIGKILL, v.binary.path, append(args, v.binary.flags...)...); err != nil {
			return nil, err
		}
	}
	for _, address := range c.addresses {
		if err := h.await(ctx, func(ctx context.Context) error { return c.ready(ctx, address) }); err != nil {
			return nil, err
		}
	}
	if v.tls {
		return c, c.useAPIKey(ctx)
	}
	return c, nil
}

func (c *cluster) dial(address string) (*grpc.ClientConn, error) {
	options, err := c.credentials.DialOptions()
	if err != nil {
		return nil, err
	}
	return client.Dial(address, options...)
}

// ready checks that every shard is fully replicated and that each node leads its share.
func (c *cluster) ready(ctx context.Context, address string) error {
	conn, err := c.dial(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	s, err := granaryv1.NewClusterServiceClient(conn).Status(ctx, &granaryv1.StatusRequest{})
	if err != nil {
		return err
	}
	if int(s.NodesUp) != c.v.nodes || s.Shards == 0 || s.ShardsLed != s.Shards || s.Moves > 0 ||
		int(s.FailuresSurvived) != (c.v.nodes-1)/2 {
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

// useAPIKey replaces the client certificate with an API key.
func (c *cluster) useAPIKey(ctx context.Context) error {
	token, err := c.host.command(ctx, c.v.binary.path, "auth", "key", "create", "bench", "--role", "admin",
		"--target", c.addresses[0], "--certs-dir", c.credentials.CertsDir).Output()
	if err != nil {
		return fmt.Errorf("granary auth key create: %w", err)
	}
	c.credentials.Token = strings.TrimSpace(string(token))
	ca, err := os.ReadFile(filepath.Join(c.credentials.CertsDir, "ca.crt"))
	if err != nil {
		return err
	}
	c.transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	c.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	return c.host.await(ctx, func(ctx context.Context) error { // until every node knows the key
		_, _, err := c.allocated(ctx)
		return err
	})
}

func (c *cluster) fetch(ctx context.Context, address, path string, timeout time.Duration) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	if c.v.tls {
		request.URL.Scheme = "https"
		request.Header.Set("Authorization", "Bearer "+c.credentials.Token)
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

func (c *cluster) allocated(ctx context.Context) (objects, bytes float64, err error) {
	for _, address := range c.addresses {
		metrics, err := c.fetch(ctx, address, "/metrics", stallTimeout)
		if err != nil {
			return 0, 0, err
		}
		for name, sum := range map[string]*float64{"mallocs": &objects, "alloc_bytes": &bytes} {
			match := regexp.MustCompile(`\ngo_memstats_` + name + `_total (\S+)`).FindSubmatch(metrics)
			if match == nil {
				return 0, 0, fmt.Errorf("the metric go_memstats_%s_total is missing", name)
			}
			value, err := strconv.ParseFloat(string(match[1]), 64)
			if err != nil {
				return 0, 0, err
			}
			*sum += value
		}
	}
	return objects, bytes, nil
}

func (c *cluster) profile(ctx context.Context, file string, d time.Duration) error {
	path := fmt.Sprint("/debug/pprof/profile?seconds=", max(int(d.Seconds()), 1))
	data, err := c.fetch(ctx, c.addresses[0], path, d+stallTimeout)
	if err != nil {
		return err
	}
	return os.WriteFile(file, data, 0o644)
}
