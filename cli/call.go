package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// caller dials if it has no connection, applies the timeout, and returns each error as a *Failure.
type caller struct {
	target *Target
	conn   *Conn
	asked  string
}

// Call returns the connection for a generated client that makes unary calls. Each call dials, has the target's timeout,
// and fails with a *Failure whose message starts with asked, such as "grain get account/42".
func (t *Target) Call(asked string) grpc.ClientConnInterface { return caller{target: t, asked: asked} }

// For is [Target.Call] with the name of the command.
func (t *Target) For(cmd *cobra.Command) grpc.ClientConnInterface {
	return t.Call(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" "))
}

// Call is [Target.Call] for several calls over one connection.
func (n *Conn) Call(asked string) grpc.ClientConnInterface { return caller{conn: n, asked: asked} }

func (c caller) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) (err error) {
	if c.conn == nil {
		if c.conn, err = c.target.Dial(); err != nil {
			return err
		}
		defer c.conn.Close()
	}
	ctx, cancel := c.conn.WithTimeout(ctx)
	defer cancel()
	if err := c.conn.Invoke(ctx, method, req, reply, options...); err != nil {
		return c.conn.Failure(c.asked, err)
	}
	return nil
}

func (c caller) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, Fail("", "%s: a stream needs a connection from Target.Dial", c.asked)
}

// FetchStatus returns a node's view of the cluster's health.
func FetchStatus(ctx context.Context, c grpc.ClientConnInterface) (*granaryv1.StatusResponse, error) {
	return granaryv1.NewClusterServiceClient(c).Status(ctx, &granaryv1.StatusRequest{})
}

// FetchNodes returns the members of the cluster.
func FetchNodes(ctx context.Context, c grpc.ClientConnInterface) ([]*granaryv1.Node, error) {
	r, err := granaryv1.NewClusterServiceClient(c).ListNodes(ctx, &granaryv1.ListNodesRequest{})
	return r.GetNodes(), err
}

// FetchKinds returns the kinds that a node runs.
func FetchKinds(ctx context.Context, c grpc.ClientConnInterface) ([]*granaryv1.Kind, error) {
	r, err := granaryv1.NewKindServiceClient(c).List(ctx, &granaryv1.KindServiceListRequest{})
	return r.GetKinds(), err
}

// IsUnusedSample reports whether a kind is a built-in sample or helper that is known to have no grains. Lists leave
// those out. A user's kind may have a sample's name, but not its events.
func IsUnusedSample(ctx context.Context, c grpc.ClientConnInterface, k *granaryv1.Kind) bool {
	builtIn := len(k.GetEvents()) > 0 && strings.HasPrefix(k.GetEvents()[0].GetName(), "granary.")
	readyMade := slices.Contains([]string{"user", "product", "account", "merchant"}, k.GetName())
	if !builtIn || readyMade {
		return false
	}
	page, err := granaryv1.NewGrainServiceClient(c).List(ctx, &granaryv1.ListRequest{Kind: k.GetName(), PageSize: 1})
	return err == nil && len(page.GetGrains()) == 0 && page.GetNextPageToken() == ""
}

// Healthy reports whether a status describes a healthy cluster.
func Healthy(s *granaryv1.StatusResponse) bool {
	return s.GetHealth() == granaryv1.ClusterHealth_CLUSTER_HEALTH_HEALTHY
}
