//go:build linux || darwin

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/retry"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// probeDeadline is how long a prober waits for one answer before it asks another node.
	probeDeadline = 500 * time.Millisecond
	// probeAgain is how long it waits behind a refusal.
	probeAgain = 20 * time.Millisecond
	// probeValues is how many events a grain is told before the next one has its turn.
	probeValues = 200
)

// prober tells grains of one shard something again and again, one event after the other, each until it is acknowledged, and
// sees how long nothing is.
type prober struct {
	shard       uint64
	first, last uint64 // hashes of the shard
	every       time.Duration
	targets     func() []grpc.ClientConnInterface // nodes that are up

	mu      sync.Mutex
	acked   time.Time     // when last
	longest time.Duration // between two acknowledgements
	refused map[string]int

	keys   []string // told so far
	events int      // acknowledged
}

// hashOf a probe is where it is, as the API describes it.
func hashOf(key string) uint64 { return xxhash.Sum64String("\x00probe\x00" + key) }

// key is the next grain of the shard.
func (p *prober) key() string {
	for i := 0; ; i++ {
		key := fmt.Sprintf("failover-%d-%d", len(p.keys), i)
		if h := hashOf(key); p.first <= h && h <= p.last {
			return key
		}
	}
}

// run probes until the context ends; the event that is on its way then gets its acknowledgement first.
func (p *prober) run(ctx context.Context) error {
	p.acked = time.Now()
	retry.Sleep(ctx, rand.N(p.every)) // so that not all ask at once
	beat := time.NewTicker(p.every)
	defer beat.Stop()
	for ctx.Err() == nil {
		if p.events%probeValues == 0 {
			p.keys = append(p.keys, p.key())
		}
		if err := p.tell(p.keys[len(p.keys)-1], uint64(p.events%probeValues+1)); err != nil {
			return fmt.Errorf("shard %d: %w", p.shard, err)
		}
		p.events++
		select {
		case <-beat.C:
		case <-ctx.Done():
		}
	}
	return nil
}

// tell publishes an event until it is acknowledged.
func (p *prober) tell(key string, value uint64) error {
	payload, err := (&probev1.Append{Value: value}).MarshalVT()
	if err != nil {
		return err
	}
	request := &granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "probe/" + key, Type: "Append", Id: fmt.Sprint(value),
		Source: "/failover", Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}}}
	begin := time.Now()
	for try := rand.Int(); ; try++ {
		targets := p.targets()
		call, cancel := context.WithTimeout(context.Background(), probeDeadline)
		res, err := granaryv1.NewEventServiceClient(targets[try%len(targets)]).Publish(call, request)
		cancel()
		if err == nil {
			err = status.ErrorProto(res.GetResults()[0].GetStatus())
		}
		now := time.Now()
		if err == nil {
			p.mu.Lock()
			p.longest = max(p.longest, now.Sub(p.acked))
			p.acked = now
			p.mu.Unlock()
			return nil
		}
		p.mu.Lock()
		p.refused[reasonOf(err)]++
		p.mu.Unlock()
		switch status.Code(err) {
		case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded, codes.Canceled:
		default:
			return err
		}
		if now.Sub(begin) > healthyTime {
			return fmt.Errorf("not acknowledged within %v: %w", healthyTime, err)
		}
		time.Sleep(probeAgain)
	}
}

// begin begins to measure anew.
func (p *prober) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longest, p.refused = 0, map[string]int{}
}

// gap is the longest time without an acknowledgement since begin, one that lasts included.
func (p *prober) gap() (longest time.Duration, acked time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.longest, time.Since(p.acked)), p.acked
}

// check reads the grains back: each must have been told each event once, in order.
func (p *prober) check(ctx context.Context) error {
	for i, key := range p.keys {
		want := min(probeValues, p.events-i*probeValues)
		call, cancel := context.WithTimeout(ctx, 10*time.Second)
		r, err := granaryv1.NewGrainServiceClient(p.targets()[0]).Get(call, &granaryv1.GetRequest{Grain: "probe/" + key, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
		cancel()
		if err != nil {
			return fmt.Errorf("probe/%s: %w", key, err)
		}
		var probe probev1.Probe
		if err := probe.UnmarshalVT(r.GetState().GetValue()); err != nil {
			return fmt.Errorf("probe/%s: %w", key, err)
		}
		if err := eachOnce(probe.GetValues(), want); err != nil {
			return fmt.Errorf("probe/%s in shard %d: %w", key, p.shard, err)
		}
	}
	return nil
}

// eachOnce says what is wrong with a list that should be 1 to n.
func eachOnce(values []uint64, n int) error {
	times := map[uint64]int{}
	for i, v := range values {
		times[v]++
		if times[v] > 1 {
			return fmt.Errorf("event %d is there twice", v)
		}
		if v != uint64(i+1) {
			return fmt.Errorf("event %d is where %d should be", v, i+1)
		}
	}
	if len(values) != n {
		return fmt.Errorf("%d events are there, %d were acknowledged", len(values), n)
	}
	return nil
}
