package run

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/cli/load"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/report"
	"github.com/granary-dev/granary/loadtest/transactions"
)

// traffic is the load of a demo, in a goroutine.
type traffic struct {
	conns []grpc.ClientConnInterface
	ways  []*manual.Resolver // of the connections to the nodes
	known int                // nodes that they lead to
	close []func() error
	done  chan struct{}
	load  loadtest.Workload

	mu       sync.Mutex
	progress driver.Progress

	// These are set when done is closed.
	result report.Result
	err    error
}

// startTraffic lets transactions flow in. Each stream begins at another node, and goes on at the next one when that is
// gone.
func startTraffic(ctx context.Context, d *demo) (*traffic, error) {
	t := &traffic{done: make(chan struct{})}
	nodes := d.fleet.Nodes()
	for i := range nodes {
		r := manual.NewBuilderWithScheme("demo")
		r.InitialState(ways(nodes, i))
		conn, err := client.Dial("demo:///nodes", grpc.WithResolvers(r))
		if err != nil {
			t.hangUp()
			return nil, err
		}
		t.conns, t.close, t.ways = append(t.conns, conn), append(t.close, conn.Close), append(t.ways, r)
	}
	t.known = len(nodes)
	// With fewer customers, all of them would break the velocity rule.
	source := transactions.Generate(transactions.Parameters{Customers: 50_000, Terminals: 400})
	t.load = loadtest.Transactions(transactions.Plain(&liveSource{Source: source, start: time.Now(), rate: d.rate}))
	o := loadtest.Options{Options: driver.Options{Conns: t.conns, Rate: d.rate, Streams: len(t.conns), Batch: 20}}
	o.Sending = func(p driver.Progress) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.progress = p
	}
	go func() {
		defer close(t.done)
		t.err = t.load.Send(ctx, o, &t.result)
	}()
	return t, nil
}

// liveSource stamps transactions with the time at which they are due to be sent. The clock would be too early,
// because the driver reads ahead.
type liveSource struct {
	transactions.Source
	start      time.Time
	rate, read float64
}

func (s *liveSource) Next() (transactions.Transaction, error) {
	t, err := s.Source.Next()
	t.Time = time.Unix(s.start.Unix()+int64(s.read/s.rate), 0)
	s.read++
	return t, err
}

// ways to all nodes, from one of them on.
func ways(nodes []*fleet.Node, from int) (s resolver.State) {
	for i := range nodes {
		s.Addresses = append(s.Addresses, resolver.Address{Addr: nodes[(from+i)%len(nodes)].API})
	}
	return s
}

// follow lets the traffic know of nodes that were added.
func (t *traffic) follow(nodes []*fleet.Node) {
	if len(nodes) == t.known {
		return
	}
	t.known = len(nodes)
	for i, r := range t.ways {
		r.UpdateState(ways(nodes, i))
	}
}

func (t *traffic) hangUp() {
	for _, c := range t.close {
		_ = c() // nothing is in flight
	}
}

// line is how the traffic is going.
func (t *traffic) line() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progress
	text := fmt.Sprintf("%s acknowledged", cli.Count(p.Acknowledged))
	if p.P99 > 0 {
		text += ", p99 " + cli.Millis(p.P99.Seconds()*1e3)
	}
	if p.Refused > 0 {
		text += fmt.Sprintf(", %s refused", cli.Count(p.Refused))
	}
	return text
}

// runDemo shows how all is going until it is to end, and then what became of the traffic.
func runDemo(ctx context.Context, a *cli.App, d *demo, gone <-chan string) error {
	if d.run > 0 {
		// A node must not see a deadline, or it could fail a call just before ctx ends.
		var done context.CancelFunc
		ctx, done = context.WithCancel(ctx)
		defer done()
		defer time.AfterFunc(d.run, done).Stop()
	}
	if d.app != nil {
		return runApp(ctx, a, d, gone)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var t *traffic
	var examples sync.WaitGroup
	ended := make(<-chan struct{}) // of the traffic; never, without any
	if d.rate > 0 {
		var err error
		if t, err = startTraffic(ctx, d); err != nil {
			return cli.Fail("run without traffic: granary demo --rate 0", "demo: cannot start the traffic: %w", err)
		}
		defer t.hangUp()
		ended = t.done
		examples.Go(func() { d.examples.Run(ctx, d.rate) })
	}
	watchDemo(ctx, a, d, t, ended, gone)
	cancel()
	examples.Wait()
	if t == nil {
		return nil
	}
	<-t.done
	return settleDemo(context.WithoutCancel(ctx), a, d, t)
}

// watchDemo shows a line every second, and tells which nodes are gone.
func watchDemo(ctx context.Context, a *cli.App, d *demo, t *traffic, ended <-chan struct{}, gone <-chan string) {
	live := a.NewLiveLine()
	defer live.Clear()
	for begun := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-ended:
			return
		case line := <-gone:
			live.Clear()
			fmt.Fprintln(a.Err, line)
		case <-time.After(time.Second):
			text := time.Since(begun).Round(time.Second).String() + ": "
			if t != nil {
				t.follow(d.fleet.Nodes())
				text += t.line() + "; "
			}
			text += demoHealth(ctx, d)
			if d.examples != nil {
				text += "; " + d.examples.Progress()
			}
			if width := a.Screen.ErrWidth; width > 1 {
				text = cli.Clip(cli.Plain(text), width-1)
			}
			live.Show(text)
		}
	}
}

// demoHealth is the sentence of the first node that says one.
func demoHealth(ctx context.Context, d *demo) string {
	for _, n := range d.fleet.Nodes() {
		if s, err := cli.FetchStatus(ctx, targetOf(n).Call(n.Name)); err == nil {
			return s.GetSentence()
		}
	}
	return "no node is reachable"
}

// settleDemo draws up the ledger, with the first node that answers.
func settleDemo(ctx context.Context, a *cli.App, d *demo, t *traffic) error {
	if t.result.Load == nil {
		return cli.Fail("rerun with --keep to keep the node logs", "demo: the traffic failed: %w", t.err)
	}
	checked := errors.New("no node is reachable")
	for _, n := range d.fleet.Nodes() {
		if _, err := cli.FetchStatus(ctx, targetOf(n).Call(n.Name)); err != nil {
			continue
		}
		conn, err := (&cli.Target{Addresses: []string{n.API}, Timeout: 10 * time.Second}).DialRetrying()
		if err != nil {
			return err
		}
		defer conn.Close()
		progress := load.NewProgress(a)
		o := loadtest.Options{Verifying: progress.Verifying}
		o.Conns = []grpc.ClientConnInterface{conn}
		checked = t.load.Verify(ctx, o, &t.result)
		progress.Clear()
		break
	}
	if err := load.PrintResult(a, &t.result); err != nil {
		return err
	}
	switch {
	case checked != nil:
		return cli.Fail("rerun with --keep to keep the data for inspection", "demo: cannot verify the events: %w",
			checked)
	case t.err != nil && !errors.Is(t.err, context.Canceled) && !errors.Is(t.err, context.DeadlineExceeded):
		return cli.Fail("rerun with --keep to keep the node logs", "demo: the traffic ended early: %w", t.err)
	}
	return load.Failure("demo", nil, loadtest.Verdict(&t.result, "rerun with --keep to keep the node logs"))
}
