package transport

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// TaskControl is implemented by a [Control] that runs tasks for other members.
type TaskControl interface {
	ServeTask(ctx context.Context, name string, request []byte, send func(result []byte) error) error
}

// RunTask runs a task on the node at an address, and passes on its results. It returns an error of receive unchanged.
func (t *Transport) RunTask(ctx context.Context, addr, name string, request []byte, receive func([]byte) error) error {
	conn, err := t.connection(addr)
	if err != nil {
		return err
	}
	defer conn.release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := peerv1.NewTaskServiceClient(conn.conn).RunTask(ctx,
		&peerv1.RunTaskRequest{Hello: t.Self().proto(), Name: name, Request: request})
	if err != nil {
		return refusalOf(ctx, err)
	}
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return refusalOf(ctx, err)
		}
		err = receive(response.Result)
		if err != nil {
			return err
		}
	}
}

type taskService struct {
	peerv1.UnimplementedTaskServiceServer
	peers   service
	control TaskControl
}

func (s taskService) RunTask(r *peerv1.RunTaskRequest, out grpc.ServerStreamingServer[peerv1.RunTaskResponse]) error {
	_, err := s.peers.caller(r.GetHello(), true)
	if err != nil {
		return outcome(err)
	}
	send := func(result []byte) error { return out.Send(&peerv1.RunTaskResponse{Result: result}) }
	return outcome(s.control.ServeTask(out.Context(), r.Name, r.Request, send))
}
