package main

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// featureClient is one connection to a system that keeps the features of paymentsApp.
type featureClient interface {
	// write returns when the events are durable. With last, every entity then has them and all that were written before.
	write(ctx context.Context, events []payment, last bool) error
	// read returns a key's features at a time, in the order of the entity.
	read(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error)
}

// featureServer is a server that can keep the features of paymentsApp.
type featureServer interface {
	server
	// openFeatures prepares the server and returns n clients.
	openFeatures(ctx context.Context, n int) ([]featureClient, error)
}

// featureLoad is what a variant of the features workloads sends and measures.
type featureLoad struct {
	payments
	measure func(*featureRun, context.Context) (result, error)
}

func featureWorkloads(o *options) []workload {
	// The events of the plain run span twice the longest window, so that Granary has begun to drop samples.
	step := 2 * longestWindow / time.Duration(max(o.events, 1))
	load := func(events int, measure func(*featureRun, context.Context) (result, error)) variant {
		return variant{nodes: 1, dir: o.dir, lanes: 16, batch: 1000, window: 1, duration: o.duration,
			features: featureLoad{payments{seed: o.seed, cards: o.keys / 2, events: events, step: step}, measure}}
	}
	ingest := load(o.events, (*featureRun).ingest)
	reads := load(o.events, (*featureRun).reads).with(func(v *variant) {
		v.figures = []figure{readP50, readRate, busyP50, busyRate}
	})
	return []workload{
		{"features", "Payments that update 21 features of three entities", rate,
			ingest.as("granary", "redis", "postgres"), []goal{{"granary", "redis", 3}, {"granary", "postgres", 3}}},
		{"features-read", "Reading the features of one key", readP50,
			reads.as("granary", "redis"), []goal{{"granary", "redis", 1}}},
	}
}

// featureRun is one run of a featureLoad.
type featureRun struct {
	*load
	server  featureServer
	host    *host
	clients []featureClient
}

// featuresTimeout ends a run whose server has stopped answering.
const featuresTimeout = 15 * time.Minute

func driveFeatures(ctx context.Context, v variant, s featureServer, h *host) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, featuresTimeout)
	defer cancel()
	clients, err := s.openFeatures(ctx, v.lanes)
	if err != nil {
		return nil, err
	}
	l := &load{variant: v, latency: hdrhistogram.New(1, time.Hour.Microseconds(), 3)}
	run := &featureRun{l, s, h, clients}
	r, err := v.features.measure(run, ctx)
	for i := 0; err == nil && i < len(paymentsSpec.Entities); i++ {
		err = v.features.check(paymentsSpec.Entities[i], func(key string) ([]any, error) {
			return clients[0].read(ctx, paymentsSpec.Entities[i], key, v.features.end())
		})
	}
	return r, err
}

// timed measures a phase of a run.
func (r *featureRun) timed(ctx context.Context, phase func() error) (result, error) {
	first, err := r.sample(ctx, r.server, r.host)
	if err == nil {
		err = phase()
	}
	if err != nil {
		return nil, err
	}
	last, err := r.sample(ctx, r.server, r.host)
	if err != nil {
		return nil, err
	}
	figures := last.since(first)
	if last.metrics != nil {
		figures[memory], err = r.host.peakMiB()
	}
	return figures, err
}

// profiled runs a phase, and takes a CPU profile for d from its start if the variant asks for one.
func (r *featureRun) profiled(ctx context.Context, d time.Duration, phase func() error) error {
	var profiler errgroup.Group
	if o, ok := r.server.(observer); ok && r.profile != "" {
		profiler.Go(func() error { return o.profile(ctx, r.profile, d) })
	}
	return errors.Join(phase(), profiler.Wait())
}

// call counts a request with n events, or a read.
func (r *featureRun) call(n int, request func() error) error {
	begin := time.Now()
	err := request()
	r.record(begin, n)
	return err
}

// write returns once every entity has the events from first up to end.
func (r *featureRun) write(ctx context.Context, first, end int) error {
	send := func(ctx context.Context, c featureClient, from, to int) error {
		events := make([]payment, to-from)
		for i := range events {
			events[i] = r.features.at(from + i)
		}
		return r.call(len(events), func() error { return c.write(ctx, events, to == end) })
	}
	last := max(first, end-r.batch)
	var next atomic.Int64
	next.Store(int64(first))
	group, sending := errgroup.WithContext(ctx)
	for _, c := range r.clients {
		group.Go(func() (err error) {
			for err == nil {
				from := int(next.Add(int64(r.batch))) - r.batch
				if from >= last {
					break
				}
				err = send(sending, c, from, min(from+r.batch, last))
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return send(ctx, r.clients[0], last, end)
}

// ingest warms up with a tenth of the events.
func (r *featureRun) ingest(ctx context.Context) (figures result, err error) {
	warmUp := r.features.events / 10
	if err := r.write(ctx, 0, warmUp); err != nil {
		return nil, err
	}
	err = r.profiled(ctx, r.duration, func() error {
		figures, err = r.timed(ctx, func() error { return r.write(ctx, warmUp, r.features.events) })
		return err
	})
	return figures, err
}

// reads measures latency with one caller and throughput with all, for random cards and for the busy merchant.
func (r *featureRun) reads(ctx context.Context) (result, error) {
	if err := r.write(ctx, 0, r.features.events); err != nil {
		return nil, err
	}
	figures := result{}
	err := r.profiled(ctx, 2*r.duration, func() error {
		for _, phase := range []struct {
			entity        string
			keys, callers int
			from, to      figure
		}{
			{"card", r.features.cards, r.lanes, rate, readRate}, {"card", r.features.cards, 1, p50, readP50},
			{"merchant", 1, r.lanes, rate, busyRate}, {"merchant", 1, 1, p50, busyP50},
		} {
			measured, err := r.timed(ctx, func() error {
				return r.read(ctx, spec.Find(paymentsSpec.Entities, phase.entity), phase.keys, phase.callers)
			})
			if err != nil {
				return err
			} else if phase.to == readRate { // the table's other columns describe this phase
				maps.Copy(figures, measured)
			}
			figures[phase.to] = measured[phase.from]
		}
		return nil
	})
	return figures, err
}

func (r *featureRun) read(ctx context.Context, entity *appv1.EntitySpec, keys, callers int) error {
	var group errgroup.Group
	end := time.Now().Add(r.duration / 2)
	for i, c := range r.clients[:callers] {
		random := rand.New(rand.NewPCG(r.features.seed, uint64(i)))
		group.Go(func() error {
			for {
				key := entityKey(entity.Name, random.IntN(keys))
				if err := r.call(1, func() error {
					_, err := c.read(ctx, entity, key, r.features.end())
					return err
				}); err != nil || time.Now().After(end) {
					return err
				}
			}
		})
	}
	return group.Wait()
}
