package granary

import (
	"context"

	"github.com/granary-dev/granary/cli/commands"
	"github.com/granary-dev/granary/cluster/telemetry/tracing"
	"github.com/granary-dev/granary/node"
)

// serveTraced starts a node, and installs the tracing hooks only if a collector is configured.
func serveTraced(ctx context.Context, o *commands.NodeOptions, p node.ProcessOptions) (commands.Node, error) {
	if o.TracingEndpoint == "" {
		return node.Serve(ctx, p)
	}
	tracer, err := tracing.New(ctx, tracing.Options{
		Endpoint: o.TracingEndpoint, SampleRatio: o.TracingRatio,
		Cluster: o.ClusterName, Node: o.NodeName, Version: o.Version, Logger: o.Logger,
	})
	if err != nil {
		return nil, err
	}
	p.Tracer, p.WrapRouter = tracer, tracer.WrapRouter
	p.UnaryInterceptors = append(p.UnaryInterceptors, tracer.Intercept)
	process, err := node.Serve(ctx, p)
	if err != nil {
		tracer.Close()
		return nil, err
	}
	return tracedNode{process, tracer}, nil
}

type tracedNode struct {
	*node.Process
	tracer *tracing.Tracer
}

func (n tracedNode) Shutdown(ctx context.Context) error {
	defer n.tracer.Close()
	return n.Process.Shutdown(ctx)
}
