package shardcall

import (
	"encoding/json"
	"errors"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// Encoding is the format of a method's messages between nodes.
type Encoding interface {
	encodeRequest(req any) ([]byte, error)
	decodeRequest(data []byte, req any) error
	encodeResponse(res any, err error) []byte
	decodeResponse(data []byte, res any) error
}

var (
	// Status carries protobuf messages and refusals. Use it for new reads and writes.
	Status Encoding = statusEncoding{}
	// Bare carries protobuf messages that have vtprotobuf code. It cannot carry an error.
	Bare Encoding = bareEncoding{}
	// JSON carries structs of strings and integers, and the text of an error.
	JSON Encoding = jsonEncoding{}
)

type protoRequests struct{}

func (protoRequests) encodeRequest(req any) ([]byte, error) {
	if m, ok := req.(interface{ MarshalVT() ([]byte, error) }); ok { // unlike proto.Marshal, it accepts invalid UTF-8
		return m.MarshalVT()
	}
	return proto.Marshal(req.(proto.Message))
}

// statusEncoding responds with a google.rpc.Status. If that is OK, its only detail is the response.
type statusEncoding struct{ protoRequests }

func (statusEncoding) decodeRequest(data []byte, req any) error {
	return proto.Unmarshal(data, req.(proto.Message))
}

func (statusEncoding) encodeResponse(res any, err error) []byte {
	var packed *anypb.Any
	if err == nil {
		packed, err = anypb.New(res.(proto.Message))
	}
	s := &spb.Status{Details: []*anypb.Any{packed}}
	if err != nil {
		s = answer.Of(err).Proto()
	}
	data, _ := proto.Marshal(s) // its strings are valid UTF-8
	return data
}

func (statusEncoding) decodeResponse(data []byte, res any) error {
	s := &spb.Status{}
	switch err := proto.Unmarshal(data, s); {
	case err != nil || len(s.GetDetails()) == 0:
		return answer.Outcome(actors.Unavailable, "cannot decode the response of the shard leader")
	case s.GetCode() != 0:
		return answer.FromStatus(status.ErrorProto(s))
	}
	return s.GetDetails()[0].UnmarshalTo(res.(proto.Message))
}

type bareEncoding struct{ protoRequests }

func (bareEncoding) decodeRequest(data []byte, req any) error {
	return req.(interface{ UnmarshalVT([]byte) error }).UnmarshalVT(data)
}

func (e bareEncoding) encodeResponse(res any, err error) []byte {
	if err != nil {
		return nil
	}
	data, _ := e.encodeRequest(res) // it cannot fail
	return data
}

func (bareEncoding) decodeResponse(data []byte, res any) error {
	return res.(interface{ UnmarshalVTUnsafe([]byte) error }).UnmarshalVTUnsafe(data)
}

type jsonEncoding struct{}

type jsonResult struct {
	Value any
	Error string
}

func (jsonEncoding) encodeRequest(req any) ([]byte, error) { return json.Marshal(req) }

func (jsonEncoding) decodeRequest(data []byte, req any) error { return json.Unmarshal(data, req) }

func (jsonEncoding) encodeResponse(res any, err error) []byte {
	result := jsonResult{Value: res}
	if err != nil {
		result.Error = err.Error()
	}
	data, _ := json.Marshal(result) // only strings and integers
	return data
}

func (jsonEncoding) decodeResponse(data []byte, res any) error {
	result := jsonResult{Value: res}
	if err := json.Unmarshal(data, &result); err != nil || result.Error == "" {
		return err
	}
	return errors.New(result.Error)
}
