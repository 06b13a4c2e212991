package load

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/loadreport"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/driver"
)

// countdown is a feed of as many events.
type countdown int

func (c *countdown) Next() (int, error) {
	if *c == 0 {
		return 0, io.EOF
	}
	*c--
	return 0, nil
}

func TestSignalEndsVerification(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		return stream.SendMsg(&emptypb.Empty{})
	}))
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()

	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	events := countdown(3)
	p := proof[int]{what: loadApp}
	p.workload = driver.Workload[int]{Feed: &events, Owner: func(int) uint32 { return 0 }}
	p.workload.Connect = driver.Callers(func(context.Context, grpc.ClientConnInterface, int) client.BatchResult {
		time.Sleep(time.Millisecond) // a latency to measure
		return client.BatchResult{Events: 1}
	})
	p.features = func(ctx context.Context, _ grpc.ClientConnInterface) (*appload.Report, error) {
		signal()
		return &appload.Report{Values: 1}, ctx.Err()
	}
	gate, err := loadreport.ParseThreshold("errors>0")
	if err != nil {
		t.Fatal(err)
	}
	s := loadShape{driver: driver.Options{Streams: 1, Batch: 1}, thresholds: []loadreport.Threshold{gate}}
	var out bytes.Buffer
	target := &cli.Target{Addresses: []string{listener.Addr().String()}, Timeout: time.Minute}
	err = prove(ctx, &cli.App{Out: &out, Err: &out}, target, s, p)
	if err == nil || !strings.Contains(err.Error(), "interrupted") || !strings.Contains(out.String(), "errors>0: passed") {
		t.Errorf("got %v after:\n%s", err, &out)
	}
}
