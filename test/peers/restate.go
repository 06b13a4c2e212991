package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

// restateDir has the pinned server and SDK, and the service. The benchmark runs in the repository's root.
const restateDir = "test/peers/restate"

// restateTuning suits a small machine, and drops the journals of completed calls, although Granary keeps its history.
const restateTuning = `default-num-partitions = 2
default-journal-retention = "0s"
`

// restateConfig takes the ports of the node, the ingress and the admin API. It keeps the server on loopback.
const restateConfig = `listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
bind-port = %s
disable-telemetry = true
log-filter = "warn"
log-disable-ansi-codes = true
[ingress]
bind-address = "127.0.0.1:%s"
[admin]
bind-address = "127.0.0.1:%s"
disable-web-ui = true
`

// findRestate returns the server itself. The package's command is a wrapper that would outlive a signal.
func findRestate() (string, error) {
	platform := runtime.GOOS + "-" + strings.Replace(runtime.GOARCH, "amd64", "x64", 1)
	path, err := filepath.Abs(restateDir + "/node_modules/@restatedev/restate-server-" + platform + "/bin/restate-server")
	if err == nil {
		_, err = exec.LookPath(path)
	}
	if err != nil {
		return "", fmt.Errorf("restate is not installed: run make %s/node_modules, or leave it out with -systems",
			restateDir)
	}
	return path, checkOffline()
}

// checkOffline fails unless loopback is the only network. At its start, Restate asks GitHub for its latest release,
// and no setting turns that off.
func checkOffline() error {
	interfaces, err := net.Interfaces()
	if err != nil {
		return err
	}
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 {
			return errors.New("restate would check for updates: run it without a network, as make bench-actors does, " +
				"or leave it out with -systems")
		}
	}
	return nil
}

// startRestate starts the server and the Node.js process that runs its virtual object.
func startRestate(ctx context.Context, h *host, v variant) (server, error) {
	ports, err := freePorts(4)
	if err != nil {
		return nil, err
	}
	ingress, admin, service := loopback(ports[1]), loopback(ports[2]), ports[3]
	config := fmt.Sprintf(restateConfig, ports[0], ports[1], ports[2])
	if v.wallets.tuned {
		config = restateTuning + config
	}
	err = startRestateServer(ctx, h, config)
	if err != nil {
		return nil, err
	}
	script, err := filepath.Abs(restateDir + "/wallet.js")
	if err != nil {
		return nil, err
	}
	h.environ = []string{"NODE_ENV=production", "RESTATE_LOGGING=WARN"} // or the SDK would log every call
	err = h.start(syscall.SIGKILL, "node", script, service)
	if err != nil {
		return nil, err
	}
	err = h.await(ctx, func(ctx context.Context) error {
		deployment := fmt.Sprintf(`{"uri":"http://%s"}`, loopback(service))
		_, err := (&httpCaller{address: admin}).post(ctx, "/deployments", "", deployment)
		return err
	})
	if err != nil {
		return nil, err
	}
	// These calls wait until the partitions have leaders.
	err = h.await(ctx, func(ctx context.Context) (err error) {
		caller := &httpCaller{address: ingress}
		for key := uint32(0); key < callers && err == nil; key++ {
			_, err = restateBalance(ctx, caller, key)
		}
		return err
	})
	readers := make([]httpCaller, callers)
	return &walletServer{
		depositor: func(int) depositor { return httpDepositor(ingress, "/wallet") },
		balance: func(ctx context.Context, reader int, key uint32) (int64, error) {
			readers[reader].address = ingress
			return restateBalance(ctx, &readers[reader], key)
		},
		replied: make([]total, v.keys),
	}, err
}

func restateBalance(ctx context.Context, caller *httpCaller, key uint32) (int64, error) {
	return resultOf(caller.post(ctx, fmt.Sprintf("/wallet/%d/balance", key), "", "{}"))
}

// startRestateServer refuses a configuration in which the log is not synced.
func startRestateServer(ctx context.Context, h *host, config string) error {
	program, err := findRestate()
	if err != nil {
		return err
	}
	file := filepath.Join(h.dir, "restate.toml")
	err = os.WriteFile(file, []byte(config), 0o644)
	if err != nil {
		return err
	}
	dump, err := h.command(ctx, program, "--config-file", file, "--dump-config").Output()
	if err != nil {
		return fmt.Errorf("restate-server --dump-config: %w", err)
	}
	_, logServer, _ := strings.Cut(string(dump), "\n[log-server]\n")
	logServer, _, _ = strings.Cut(logServer, "\n[")
	if !strings.Contains(logServer, "rocksdb-disable-wal-fsync = false") {
		return errors.New("restate does not sync its log")
	}
	return h.start(syscall.SIGKILL, program, "--config-file", file, "--no-logo")
}
