package main

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/transactions"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// grpcConnections are shared by the lanes, for Granary and the bare pipeline alike.
	grpcConnections = 4
	source          = "test/peers"
)

type granaryServer struct {
	*cluster
	conns []*grpc.ClientConn
}

// dialStock connects with gRPC's defaults, as a generated client without Granary's package would.
func dialStock(address string, _ ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
}

func startGranary(ctx context.Context, h *host, v variant) (server, error) {
	c, err := startCluster(ctx, h, v)
	if err != nil {
		return nil, err
	}
	s, conns := &granaryServer{cluster: c}, grpcConnections
	dial := func(address string) (*grpc.ClientConn, error) { return client.Dial(address) }
	if v.combined {
		conns = v.nodes
	} else if v.batch == 1 {
		dial = func(address string) (*grpc.ClientConn, error) { return dialStock(address) }
	} else {
		conns = max(conns, v.lanes)
	}
	for i := range conns {
		conn, err := dial(c.addresses[i%v.nodes])
		if err != nil {
			return nil, err
		}
		h.closeLater(conn)
		s.conns = append(s.conns, conn)
	}
	if v.small {
		return startSmallGranary(ctx, s)
	}
	if v.wallets.enabled {
		return startGranaryWallets(ctx, s)
	}
	if v.app {
		return startApp(ctx, s)
	}
	return s, nil
}

func (s *granaryServer) connect(ctx context.Context, lane int) (sender, error) {
	conn := s.conns[lane%len(s.conns)]
	if s.v.batch == 1 {
		service := granaryv1.NewEventServiceClient(conn)
		return func(b batch, done func(error)) {
			answer, err := service.Publish(ctx, &granaryv1.PublishRequest{Events: s.events(b)})
			if err == nil {
				err = status.ErrorProto(answer.GetResults()[0].GetStatus())
			}
			done(err)
		}, nil
	}
	producer, err := client.NewProducer(conn, client.ProducerOptions{Window: s.v.window, GiveUp: stallTimeout})
	if err != nil {
		return nil, err
	}
	s.host.closeLater(producer)
	return func(b batch, done func(error)) {
		err := producer.PublishBatch(ctx, s.events(b), func(r client.BatchResult) {
			if len(r.Exceptions) > 0 {
				done(fmt.Errorf("an event was not applied: %w", r.Exceptions[0].Err))
			} else {
				done(nil)
			}
		})
		if err != nil {
			done(err)
		}
	}, nil
}

func (s *granaryServer) events(b batch) []*granaryv1.Event {
	if s.v.cards {
		return transactions.Events(source, b.cards)
	}
	envelopes := make([]struct {
		event   granaryv1.Event
		payload granaryv1.Event_Protobuf
	}, len(b.events))
	measured := probev1.Measured{Amount: 1, Padding: make([]byte, s.v.payload-8)}
	size := measured.SizeVT() // the same for all, since no amount is 0
	events, slab := make([]*granaryv1.Event, len(b.events)), make([]byte, size*len(b.events))
	for i, m := range b.events {
		e := &envelopes[i]
		measured.Amount = m.Amount
		m.Pad(measured.Padding)
		e.payload.Protobuf = slab[i*size : (i+1)*size]
		_, _ = measured.MarshalToSizedBufferVT(e.payload.Protobuf) // a flat message fits its size
		e.event.Grain, e.event.Source, e.event.Payload = keyName(m.Probe), source, &e.payload
		e.event.Type, events[i] = "granary.probe.v1.Measured", &e.event
	}
	return events
}

func (s *granaryServer) read(ctx context.Context, keys []uint32) ([]total, error) {
	totals := make([]total, len(keys))
	group, ctx := errgroup.WithContext(ctx)
	const readers = 64
	for reader := range readers {
		service := granaryv1.NewGrainServiceClient(s.conns[reader%len(s.conns)])
		group.Go(func() (err error) {
			for i := reader; i < len(keys) && err == nil; i += readers {
				totals[i], err = s.get(ctx, service, keys[i])
			}
			return err
		})
	}
	return totals, group.Wait()
}

func (s *granaryServer) get(ctx context.Context, service granaryv1.GrainServiceClient, key uint32) (total, error) {
	grain := keyName(key)
	if s.v.cards {
		grain = transactions.Transaction{Customer: key}.Account()
	}
	r, err := service.Get(ctx, &granaryv1.GetRequest{Grain: grain, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	if err != nil {
		return total{}, err
	}
	if s.v.cards {
		var a accountv1.Account
		err = a.UnmarshalVT(r.GetState().GetValue())
		return total{count: int64(a.Count), sum: a.Cents}, err
	}
	var p probev1.Probe
	err = p.UnmarshalVT(r.GetState().GetValue())
	return total{int64(r.Seq), int64(p.Measured), p.Sum, p.Last}, err
}
