//go:build unix

package cost_test

import (
	"bufio"
	"bytes"
	_ "embed"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/client/appstream"
	"github.com/granary-dev/granary/internal/rpcretry"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

//go:embed testdata/small.yaml
var smallApp string

const (
	shops = 500
	// step is the event time between payments.
	step   = 24 * time.Hour / 100_000
	warmUp = 2000
)

type sender func(payments []string) error

type workload struct {
	name                string
	cards, lanes, batch int
	connect             func(*load) sender
}

var (
	stream  = workload{name: "stream", cards: 1_000_000, lanes: 8, batch: 100, connect: (*load).stream}
	batches = workload{name: "json", cards: 1_000_000, lanes: 8, batch: 100, connect: (*load).post}
	callers = workload{name: "callers", cards: 10_000, lanes: 64, batch: 1, connect: (*load).call}
	posts   = workload{name: "posts", cards: 10_000, lanes: 64, batch: 1, connect: (*load).post}
)

// load is a node with the app, and the clients of a workload.
type load struct {
	workload
	t       testing.TB
	address string
	client  *testapp.Client
	senders []sender
	random  *rand.Rand
	made    int64
}

func start(t testing.TB, w workload) *load {
	options := node.Options{DataDir: t.TempDir(), Catalog: testapp.Catalog(), Shards: 8}
	server := testnode.Serve(t, node.ProcessOptions{Options: options})
	l := &load{workload: w, t: t, address: server.Addr(), client: testapp.New(t, server.Conn),
		random: rand.New(rand.NewPCG(1, 1))}
	l.client.Apply(smallApp)
	for range w.lanes {
		l.senders = append(l.senders, w.connect(l))
	}
	l.send(l.payments(warmUp))
	return l
}

// payments returns the next ones. They share one allocation, to stay out of the profiles.
func (l *load) payments(n int) []string {
	first := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	text := make([]byte, 0, 128*n)
	add := func(prefix string, number int64) { text = strconv.AppendInt(append(text, prefix...), number, 10) }
	for range n {
		l.made++
		card := l.random.Int64N(int64(l.cards))
		add(`{"id":"p`, l.made)
		add(`","card":"c`, card)
		add(`","device":"d`, card)
		add(`","shop":"s`, l.random.Int64N(shops))
		add(`","cents":`, l.random.Int64N(20_000))
		text = append(text, `,"at":"`...)
		text = first.Add(time.Duration(l.made)*step).AppendFormat(text, time.RFC3339Nano)
		text = append(text, "\"}\n"...)
	}
	return strings.Fields(string(text))
}

// send returns once the app has counted every decision, so that it covers the work after the responses.
func (l *load) send(payments []string) {
	var lanes errgroup.Group
	var taken atomic.Int64
	for _, send := range l.senders {
		lanes.Go(func() error {
			for {
				from := int(taken.Add(int64(l.batch))) - l.batch
				if from >= len(payments) {
					return nil
				}
				err := send(payments[from:min(from+l.batch, len(payments))])
				if err != nil {
					return err
				}
			}
		})
	}
	err := lanes.Wait()
	if err != nil {
		l.t.Fatal(err)
	}
	testkit.Eventually(l.t, "the count of all decisions", func() bool {
		time.Sleep(50 * time.Millisecond) // polling allocates too
		stats, _ := l.client.GetAppStats(l.t.Context(), &appv1.GetAppStatsRequest{App: l.client.App})
		return len(stats.GetDecisions()) == 1 && stats.Decisions[0].Total.GetCount() == l.made
	})
}

func (l *load) stream() sender {
	c := &appstream.Client{Service: l.client, RetryFor: testkit.Timeout}
	return func(payments []string) error {
		c.Send(&appv1.SendEventsRequest{App: l.client.App, Event: "payment", Events: payments, OmitDecisions: true})
		_, err := c.Receive(l.t.Context())
		return err
	}
}

func (l *load) call() sender {
	ctx := l.t.Context()
	return func(payments []string) error {
		return rpcretry.Call(ctx, testkit.Timeout, func() error {
			_, err := l.client.SendEvents(ctx, &appv1.SendEventsRequest{App: l.client.App, Event: "payment", Events: payments})
			return err
		})
	}
}

// post avoids http.Client, which allocates as much as the gateway.
func (l *load) post() sender {
	conn, err := (&net.Dialer{}).DialContext(l.t.Context(), "tcp", l.address)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = conn.Close() })
	reader := bufio.NewReader(conn)
	var response bytes.Buffer
	attempt := func(body string) (status int, _ error) {
		_, err := fmt.Fprintf(conn, "POST /apps/small/events/payment HTTP/1.1\r\nHost: localhost\r\n"+
			"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		if err != nil {
			return 0, err
		}
		res, err := http.ReadResponse(reader, nil)
		if err != nil {
			return 0, err
		}
		defer res.Body.Close()
		response.Reset()
		_, err = response.ReadFrom(res.Body)
		return res.StatusCode, err
	}
	return func(payments []string) error {
		for {
			status, err := attempt(strings.Join(payments, "\n"))
			if err != nil || status == http.StatusOK {
				return err
			}
			if status != http.StatusTooManyRequests {
				return fmt.Errorf("status %d: %s", status, &response)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// usage is what the process has spent.
type usage struct{ objects, bytes, cpuMicros float64 }

func (l *load) usage() usage {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	var r syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	if err != nil {
		l.t.Fatal(err)
	}
	return usage{float64(memory.Mallocs), float64(memory.TotalAlloc), float64(r.Utime.Nano()+r.Stime.Nano()) / 1000}
}

// measure sends payments, and returns the usage per decision.
func (l *load) measure(payments []string) usage {
	before := l.usage()
	l.send(payments)
	after, n := l.usage(), float64(len(payments))
	return usage{(after.objects - before.objects) / n, (after.bytes - before.bytes) / n,
		(after.cpuMicros - before.cpuMicros) / n}
}
