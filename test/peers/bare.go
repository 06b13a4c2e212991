package main

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/baseline"
	baselinev1 "github.com/granary-dev/granary/proto/granary/baseline/v1"
)

type bareServer struct {
	*baseline.Server
	v     variant
	conns []*grpc.ClientConn
}

func bareShard(key uint32) int { return baseline.Shard(keyName(key)) }

// startBare runs the pipeline from Granary's binary, so that both have the same compiler profile and GC settings.
func startBare(ctx context.Context, h *host, v variant) (server, error) {
	ctx, kill := context.WithCancel(ctx)
	h.onClose(kill)
	started, err := baseline.Start(ctx, baseline.Options{
		Server: []string{v.binary.path, "load", "baseline-server"}, Dir: h.dir, Stores: v.nodes,
	})
	if err != nil {
		return nil, err
	}
	h.pids = append(h.pids, started.PID)
	h.onClose(func() {
		kill()
		_ = started.Stop() // reports the kill
	})
	s, dial := &bareServer{Server: started, v: v}, client.Dial
	if v.batch == 1 {
		dial = dialStock
	}
	for range grpcConnections {
		conn, err := dial(s.Address)
		if err != nil {
			return nil, err
		}
		h.closeLater(conn)
		s.conns = append(s.conns, conn)
	}
	return s, nil
}

func (s *bareServer) connect(ctx context.Context, lane int) (sender, error) {
	service := baselinev1.NewBaselineServiceClient(s.conns[lane%len(s.conns)])
	// A request is encoded before its send returns, so the messages can be reused.
	messages, sequence := make([]*baselinev1.Measurement, s.v.batch), uint64(0)
	for i := range messages {
		messages[i] = &baselinev1.Measurement{Type: "measured"}
	}
	fill := func(b batch) {
		now := time.Now().UnixMicro()
		for i, payload := range payloads(b.events, s.v.payload) {
			m := messages[i]
			sequence++
			m.Entity, m.AtMicros, m.Sequence, m.Payload = keyName(b.events[i].Probe), now, sequence, payload
		}
	}
	if s.v.batch == 1 {
		return func(b batch, done func(error)) {
			fill(b)
			_, err := service.Put(ctx, &baselinev1.PutRequest{Measurement: messages[0]})
			done(err)
		}, nil
	}
	stream, err := service.PutStream(ctx)
	if err != nil {
		return nil, err
	}
	var pending sync.Map // batch number → done
	finish := func(number any, err error) {
		if done, ok := pending.LoadAndDelete(number); ok {
			done.(func(error))(err)
		}
	}
	go func() {
		for {
			answer, err := stream.Recv()
			if err != nil {
				for number := range pending.Range {
					finish(number, err)
				}
				return
			}
			for _, number := range answer.Batches {
				finish(number, nil)
			}
		}
	}()
	return func(b batch, done func(error)) {
		fill(b)
		pending.Store(sequence, done)
		if err := stream.Send(&baselinev1.PutStreamRequest{Batch: sequence, Measurements: messages}); err != nil {
			finish(sequence, err)
		}
	}, nil
}

// read takes the counts for the records, since the pipeline has no index by key.
func (s *bareServer) read(_ context.Context, keys []uint32) ([]total, error) {
	all, err := s.Totals()
	totals := make([]total, len(keys))
	for i, key := range keys {
		t := all[baseline.Hash(keyName(key))]
		totals[i] = total{int64(t.Count), int64(t.Count), int64(t.Sum), int64(t.Last)}
	}
	return totals, err
}
