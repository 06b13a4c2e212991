package peer

import (
	"context"
	"errors"
	"fmt"

	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// ErrNoMetaLeader means that a command could not be sent.
var ErrNoMetaLeader = errors.New("the meta group has no known leader")

// Propose retries a command until the meta group applies it. The result may be a refusal.
func (n *Network) Propose(ctx context.Context, cmd *metav1.Command) (*metav1.Result, error) {
	for {
		result, err := n.proposeOnce(ctx, cmd)
		switch {
		case err == nil || errors.Is(err, placement.ErrInvalid):
			return result, err
		case n.tasks.Stopped():
			return nil, fmt.Errorf("the node is stopping: %w", err)
		case !retry.Sleep(ctx, RetryInterval):
			return nil, fmt.Errorf("the meta group did not accept the command: %w (last error: %w)", ctx.Err(), err)
		}
	}
}

// Try proposes a command once, and returns a refusal as an error.
func (n *Network) Try(ctx context.Context, cmd *metav1.Command) error {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	result, err := n.proposeOnce(ctx, cmd)
	if err != nil {
		return err
	}
	return placement.Refusal(cmd, result)
}

// proposeOnce gives a command its id on first use, so that a retry returns the same result.
func (n *Network) proposeOnce(ctx context.Context, cmd *metav1.Command) (*metav1.Result, error) {
	if len(cmd.Id) == 0 {
		cmd.Id = RandomID()
	}
	leader, ok := n.dir.Leader(persistence.MetaShard)
	if !ok {
		return nil, ErrNoMetaLeader
	}
	if leader == n.Self().Node {
		return n.proposeLocally(ctx, cmd)
	}
	addr, ok := n.Address(leader)
	if !ok {
		return nil, fmt.Errorf("the address of the meta group leader, node %d, is unknown", leader)
	}
	data, err := cmd.MarshalVT()
	if err != nil {
		return nil, err
	}
	response, err := n.Links.Propose(ctx, addr, &peerv1.ProposeRequest{Command: data})
	if err != nil {
		return nil, err
	}
	result := &metav1.Result{}
	if err := result.UnmarshalVT(response.GetResult()); err != nil {
		return nil, fmt.Errorf("cannot decode the meta group's response: %w", err)
	}
	return result, nil
}

func (n *Network) proposeLocally(ctx context.Context, cmd *metav1.Command) (*metav1.Result, error) {
	done := make(chan *placement.Command, 1)
	n.meta.Post(&placement.Command{Request: cmd, Done: func(c *placement.Command) { done <- c }})
	select {
	case c := <-done:
		return c.Result, c.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("the meta group did not respond: %w", ctx.Err())
	}
}

// Propose implements [transport.Control]. Only the meta leader accepts commands.
func (p *Endpoint) Propose(ctx context.Context, _ transport.Hello, r *peerv1.ProposeRequest,
) (*peerv1.ProposeResponse, error) {
	cmd := &metav1.Command{}
	if err := cmd.UnmarshalVT(r.GetCommand()); err != nil {
		return nil, fmt.Errorf("%w: %w", placement.ErrInvalid, err)
	}
	result, err := p.net.proposeLocally(ctx, cmd)
	if err != nil {
		return nil, err
	}
	data, err := result.MarshalVT()
	return &peerv1.ProposeResponse{Result: data}, err
}
