package main

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client/appstream"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type granaryFeatures struct {
	app     string
	service appv1.AppServiceClient
	stream  *appstream.Client
	ctx     context.Context // of the stream, which outlasts a write
}

func (s *granaryServer) openFeatures(ctx context.Context, n int) (clients []featureClient, _ error) {
	if err := s.applyFirst(ctx, paymentsApp); err != nil {
		return nil, err
	}
	for i := range n {
		service := appv1.NewAppServiceClient(s.conns[i%len(s.conns)])
		clients = append(clients, granaryFeatures{paymentsSpec.App, service, &appstream.Client{Service: service}, ctx})
	}
	return clients, nil
}

// applyFirst waits for the cluster version that apps need, which a new cluster may not have activated yet.
func (s *granaryServer) applyFirst(ctx context.Context, source string) error {
	return s.host.await(ctx, func(ctx context.Context) error {
		return s.apply(ctx, source)
	})
}

// apply returns once an app file is served, which includes its backfill.
func (s *granaryServer) apply(ctx context.Context, source string) error {
	return s.applyRequest(ctx, &appv1.ApplyAppRequest{Source: source, Confirm: true})
}

func (s *granaryServer) applyRequest(ctx context.Context, request *appv1.ApplyAppRequest) error {
	service := appv1.NewAppServiceClient(s.conns[0])
	applied, err := service.ApplyApp(ctx, request)
	if err == nil {
		err = awaitActive(ctx, service, applied, 20*time.Millisecond)
	}
	return err
}

// awaitActive polls until an applied version is served. An overloaded node may refuse some of the polls.
func awaitActive(ctx context.Context, service appv1.AppServiceClient, applied *appv1.ApplyAppResponse,
	every time.Duration,
) error {
	for {
		var status *appv1.GetAppResponse
		err := rpcretry.Call(ctx, stallTimeout, func() (err error) {
			status, err = service.GetApp(ctx, &appv1.GetAppRequest{App: applied.App})
			return err
		})
		if err != nil || status.App.GetActive().GetNumber() == applied.Version {
			return err
		}
		err = sleep(ctx, every)
		if err != nil {
			return err
		}
	}
}

// write relies on the last batch to reach every shard that owns events. A shard delivers its sends in order, so waiting
// for that batch waits for all.
func (c granaryFeatures) write(_ context.Context, events []payment, last bool) error {
	batch := &appv1.SendEventsRequest{App: c.app, Event: "payment", WaitAll: last}
	batch.Events = make([]string, len(events))
	for i, p := range events {
		batch.Events[i] = p.json()
	}
	c.stream.Send(batch)
	_, err := c.stream.Receive(c.ctx)
	return err
}

func (c granaryFeatures) read(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error) {
	response, err := c.service.GetFeatures(ctx, &appv1.GetFeaturesRequest{App: c.app, Entity: entity.Name,
		Keys: []string{key}, At: timestamppb.New(time.UnixMicro(at))})
	if err != nil {
		return nil, err
	}
	values := make([]any, len(entity.Features))
	for i, value := range response.Rows[0].Values {
		values[i] = plan.FromProto(value)
	}
	return values, nil
}
