package loadtest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/report"
	"github.com/granary-dev/granary/loadtest/workload"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Probe runs the test clients, and then checks their history. It does not use the driver, because each client must wait
// for its answers and record each attempt. For the same reason, its connections must not retry.
func Probe(o crowd.Options) Workload { return &probe{options: o} }

type probe struct {
	options crowd.Options
	clients *crowd.Crowd
}

func (p *probe) Prepare(ctx context.Context, o Options) error {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	list, err := granaryv1.NewKindServiceClient(o.Conns[0]).List(ctx, &granaryv1.KindServiceListRequest{})
	if err != nil || slices.ContainsFunc(list.Kinds, func(k *granaryv1.Kind) bool { return k.Name == workload.Kind }) {
		return err
	}
	return &Failure{Problem: "the node does not run the kind " + workload.Kind,
		Next: "list the available kinds with: granary kind ls"}
}

func (p *probe) Send(ctx context.Context, o Options, r *report.Result) (err error) {
	p.options.Conns, p.options.Patience = o.Conns, o.Timeout
	p.clients, err = crowd.New(p.options)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, o.For)
	defer cancel()
	start, worked := time.Now(), make(chan error)
	go func() { worked <- p.clients.Work(ctx) }()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			n, elapsed := p.clients.Totals(), time.Since(start)
			o.Sending(driver.Progress{Elapsed: elapsed, Sent: uint64(n.OK + n.Failed + n.Unknown),
				Acknowledged: uint64(n.OK), Refused: uint64(n.Failed), Rate: float64(n.OK) / elapsed.Seconds()})
		case err := <-worked:
			if err == nil {
				r.Load = &driver.Report{Started: start, Acknowledged: uint64(p.clients.Totals().OK)}
			}
			return err
		}
	}
}

// Verify cannot be interrupted, because a history is of no use without its check.
func (p *probe) Verify(ctx context.Context, o Options, r *report.Result) (err error) {
	o.Verifying(0, 0)
	r.Probe, err = p.clients.Finish(context.WithoutCancel(ctx))
	r.Load.FirstRefusal = strings.Join(slices.Sorted(maps.Keys(r.Probe.Refusals)), ", ")
	return err
}
