//go:build unix

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The docs use ports 7080-7082, 7180-7182 and so on. A shell replaces the leading 7, so that it never reaches a node
// that the developer is running.
const documentedPrefix = "127.0.0.1:7"

// granaryWrapper spells out the default addresses, so that they are remapped too. A command that takes no --target and
// is not listed here fails with a usage error.
const granaryWrapper = `
case $1 in
dev) set -- dev --listen 127.0.0.1:7080 "${@:2}" ;;
start) set -- start --listen 127.0.0.1:7080 --listen-peer 127.0.0.1:7081 --listen-gossip 127.0.0.1:7082 "${@:2}" ;;
backup) [[ $2 != create ]] || set -- "$@" --target 127.0.0.1:7080 ;;
mock-bank) set -- "$@" --listen 127.0.0.1:7980 ;;
load) [[ $2 == compare || $* == *--target* ]] || set -- "$@" --target 127.0.0.1:7080 ;;
replay) [[ $* =~ --(target|archive|from-backup) ]] || set -- "$@" --target 127.0.0.1:7080 ;;
node) [[ $2 =~ ^(add|kill|restart)$ || $* == *--target* ]] || set -- "$@" --target 127.0.0.1:7080 ;;
cert | demo | eval | key | proto | recover | restore | salvage | verify | version) ;;
*) [[ $* == *--target* ]] || set -- "$@" --target 127.0.0.1:7080 ;;
esac
exec "$TEST_BINARY" "$@"`

// shell runs bash scripts in an empty directory, with this test binary on PATH as granary.
type shell struct {
	t        *testing.T
	dir, bin string
	prefix   string // replaces documentedPrefix
	stderr   string // of the last run
}

func newShell(t *testing.T) *shell {
	s := &shell{t: t, dir: t.TempDir(), bin: t.TempDir(), prefix: reservePorts(t)}
	s.install("granary", granaryWrapper)
	return s
}

// install puts a script on the shell's PATH.
func (s *shell) install(name, script string) {
	// A child forked while the file is open for writing would make executing it fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	must(s.t, os.WriteFile(filepath.Join(s.bin, name), []byte("#!/usr/bin/env bash\n"+s.remap(script)+"\n"), 0o700))
}

func (s *shell) remap(script string) string {
	script = strings.ReplaceAll(script, documentedPrefix, s.prefix)
	if address := regexp.MustCompile(`\S*:7\d8\d\b`).FindString(script); address != "" {
		s.t.Fatalf("cannot remap %s; write the host as 127.0.0.1", address)
	}
	return script
}

// run fails the test if any command fails, and returns the script's standard output.
func (s *shell) run(script string) string {
	s.t.Helper()
	binary, err := os.Executable()
	must(s.t, err)
	ctx, cancel := context.WithTimeout(s.t.Context(), 4*time.Minute)
	defer cancel()
	cmd := tracedBash(ctx, s.remap(script))
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GRANARY_") })
	cmd.Env = append(cmd.Env, asNode+"=demo", "TEST_BINARY="+binary, "TMPDIR="+s.t.TempDir(),
		"PATH="+s.bin+":"+os.Getenv("PATH"), "no_proxy=127.0.0.1,"+os.Getenv("no_proxy"))
	var stdout, stderr output
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = s.dir, &stdout, &stderr, 5*time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(s.t, cmd.Start())
	if err := cmd.Wait(); err != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the script's background jobs
		s.t.Fatalf("%v %s\nstdout:\n%s\nstderr:\n%s", err, describeFailure(script, stderr.String()), &stdout, &stderr)
	}
	s.t.Log(&stdout)
	s.stderr = stderr.String()
	return stdout.String()
}

// reservePorts returns the address prefix of a free block of 1,000 ports below the ephemeral range. A listener on the
// block's first port keeps concurrent tests out.
func reservePorts(t *testing.T) string {
	for _, block := range rand.Perm(21) {
		prefix := fmt.Sprint("127.0.0.1:", 11+block) // fetch and browsers refuse port 10080
		lock, err := net.Listen("tcp", prefix+"000")
		if err != nil {
			continue
		}
		t.Cleanup(func() { lock.Close() })
		if portsFree(prefix) {
			return prefix
		}
	}
	t.Fatal("no free block of ports between 11000 and 31999")
	return ""
}

func portsFree(prefix string) bool {
	for i := range 30 {
		listener, err := net.Listen("tcp", fmt.Sprintf("%s%d8%d", prefix, i/3, i%3))
		if err != nil {
			return false
		}
		listener.Close()
	}
	return true
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
