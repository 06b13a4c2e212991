package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/gateway"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

type inspectedStream struct {
	grpc.ServerStream
	inspect func(req any) error
}

func (s inspectedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.inspect(m)
}

// inspecting adds interceptors that show every request message to f.
func inspecting(f func(ctx context.Context, method string, req any) error) func(*gateway.Options) {
	return func(o *gateway.Options) {
		o.UnaryInterceptors = append(o.UnaryInterceptors,
			func(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
				if err := f(ctx, info.FullMethod, req); err != nil {
					return nil, err
				}
				return h(ctx, req)
			})
		o.StreamInterceptors = append(o.StreamInterceptors,
			func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) error {
				return h(srv, inspectedStream{s, func(req any) error { return f(s.Context(), info.FullMethod, req) }})
			})
	}
}

// exchange sends one request to a method of any shape and reads the first response.
func (n *node) exchange(t *testing.T, path string, req, res proto.Message) failure {
	t.Helper()
	s, err := n.conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, path)
	if err != nil {
		t.Fatal(err)
	}
	_ = s.SendMsg(req) // RecvMsg returns the status
	return grpcFailure(s.RecvMsg(res))
}

func apiMethods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage("granary.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				all[fmt.Sprintf("/%s/%s", s.FullName(), s.Methods().Get(j).Name())] = s.Methods().Get(j)
			}
		}
		return true
	})
	return all
}

func TestEveryMethodPassesTheInterceptors(t *testing.T) {
	t.Parallel()
	deny := inspecting(func(ctx context.Context, method string, req any) error {
		if p, ok := peer.FromContext(ctx); !ok || !strings.HasPrefix(p.Addr.String(), "127.0.0.1:") ||
			len(metadata.ValueFromIncomingContext(ctx, "user-agent")) != 1 {
			t.Errorf("%s: the context lacks the peer or the headers", method)
		}
		return status.Errorf(codes.PermissionDenied, "%s %s", method, proto.MessageName(req.(proto.Message)))
	})
	n := start(t, deny, func(o *gateway.Options) { o.Cluster = town{} })
	api := apiMethods()
	check := func(protocol, path string, f failure) {
		want := fmt.Sprintf("%s %s", path, api[path].Input().FullName())
		if f.code != codes.PermissionDenied || f.reason != "PERMISSION_DENIED" || f.message != want {
			t.Errorf("%s over %s: %+v; check its row", path, protocol, f)
		}
	}
	for path, m := range api {
		check("gRPC", path, n.exchange(t, path, &emptypb.Empty{}, &emptypb.Empty{}))
		if !m.IsStreamingServer() {
			check("JSON", path, n.post(t, path, "{}", nil))
		}
	}
	for _, batch := range []string{
		`[]`, `[{"specversion":"1.0","id":"1","source":"s","type":"Empty","subject":"box/1"}]`,
	} {
		code, body := n.postRaw(t, "/v1/events", "application/cloudevents-batch+json", reader(batch))
		if check("CloudEvents", publishPath, webFailure(t, body)); code != http.StatusForbidden {
			t.Errorf("CloudEvents: status %d", code)
		}
	}
	for _, path := range []string{
		"/grpc.health.v1.Health/Check", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
	} {
		if f := n.exchange(t, path, &emptypb.Empty{}, &emptypb.Empty{}); f.code != codes.PermissionDenied {
			t.Errorf("%s: %+v", path, f)
		}
	}
}

func TestInterceptorsChangeRequestsInOrder(t *testing.T) {
	suffix := func(s string) func(*gateway.Options) {
		return inspecting(func(_ context.Context, _ string, req any) error {
			switch req := req.(type) {
			case *granaryv1.PublishRequest:
				req.Events[0] = charged(req.Events[0].Grain+s, "", 1)
			case *granaryv1.PublishStreamRequest:
				req.Events[0] = charged(req.Events[0].Grain+s, "", 1)
			case *granaryv1.AskRequest:
				req.Event = charged(req.Event.Grain+s, "", 1)
			case *granaryv1.GetRequest:
				req.Grain += s
			}
			return nil
		})
	}
	n := start(t, suffix("a"), suffix("b"))
	events, got := []*granaryv1.Event{charged("box/1", "", 1)}, &granaryv1.GetResponse{}
	results := []failure{
		n.exchange(t, publishPath, &granaryv1.PublishRequest{Events: events}, &emptypb.Empty{}),
		n.exchange(t, streamPath, &granaryv1.PublishStreamRequest{Batch: 1, Events: events}, &emptypb.Empty{}),
		n.exchange(t, askPath, &granaryv1.AskRequest{Event: events[0]}, &emptypb.Empty{}),
		n.post(t, publishPath, publishBody(events...), nil),
		n.post(t, granaryv1.GrainService_Get_FullMethodName, `{"grain":"box/1"}`, got),
	}
	if got.Grain != "box/1ab" || got.Seq != 4 {
		t.Errorf("got %v after %+v", got, results)
	}
}

func TestReorderedBatchStillRefusesDeepPayload(t *testing.T) {
	n := start(t, inspecting(func(_ context.Context, _ string, req any) error {
		slices.Reverse(req.(*granaryv1.PublishStreamRequest).Events)
		return nil
	}))
	deep := &structpb.Struct{}
	for range 100 {
		deep = &structpb.Struct{Fields: map[string]*structpb.Value{"a": structpb.NewStructValue(deep)}}
	}
	f := n.exchange(t, streamPath, &granaryv1.PublishStreamRequest{Batch: 1, Events: []*granaryv1.Event{
		charged("box/1", "", 1), {Grain: "box/1", Type: "Struct", Payload: &granaryv1.Event_Json{Json: deep}},
	}}, &emptypb.Empty{})
	if f.reason != "NESTED_TOO_DEEP" {
		t.Errorf("%+v", f)
	}
}

func TestInterceptorPanicEndsOnlyItsCall(t *testing.T) {
	n := start(t, inspecting(func(context.Context, string, any) error { panic("as asked") }))
	for _, path := range []string{publishPath, streamPath, granaryv1.StreamService_Subscribe_FullMethodName} {
		if f := n.exchange(t, path, &emptypb.Empty{}, &emptypb.Empty{}); f.reason != "INTERNAL_ERROR" {
			t.Errorf("%s: %+v", path, f)
		}
	}
}

func TestInterceptorResponseMustHaveTheMethodsType(t *testing.T) {
	for _, wrong := range []any{nil, "text", &emptypb.Empty{}, &granaryv1.GetResponse{}} {
		n := start(t, func(o *gateway.Options) {
			o.UnaryInterceptors = []grpc.UnaryServerInterceptor{
				func(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) { return wrong, nil },
			}
		})
		openRaw(t.Context(), t, n.conn).expect(map[uint64]string{1: "INTERNAL_ERROR"}, callOf(1, publishCall, batchOf()))
		_, body := n.postRaw(t, "/v1/events", "application/cloudevents-batch+json", reader("[]"))
		for protocol, f := range map[string]failure{
			"gRPC":        n.exchange(t, publishPath, batchOf(), &emptypb.Empty{}),
			"JSON":        n.post(t, publishPath, "{}", nil),
			"CloudEvents": webFailure(t, body),
		} {
			if f.reason != "INTERNAL_ERROR" {
				t.Errorf("%T over %s: %+v", wrong, protocol, f)
			}
		}
	}
}
