package api

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
)

// Input is a request as its handler takes it. It keeps what is wrong with it, so that the client gets INVALID_ARGUMENT
// with details; a gRPC codec that fails leads to a bare INTERNAL.
type Input interface {
	// Decode reads the request from the wire. It may keep data, which is never used again.
	Decode(data []byte)
	Refused() *answer.Refusal
	// FromProto and ToProto convert from and to the generated message, which JSON and interceptors use.
	FromProto(proto.Message)
	ToProto(proto.Message)
}

// Request is the [Input] that holds a generated message. A custom decoder may embed it.
type Request[Req any] struct {
	Msg     *Req
	Refusal *answer.Refusal
	decoded Req // saves Msg an allocation
}

// Decode implements [Input]. It uses the vtprotobuf code of a message that has any.
func (r *Request[Req]) Decode(data []byte) {
	*r = Request[Req]{Msg: &r.decoded}
	var err error
	if fast, ok := any(r.Msg).(interface{ UnmarshalVT([]byte) error }); ok {
		err = fast.UnmarshalVT(data)
	} else {
		err = proto.Unmarshal(data, r.Message())
	}
	if err != nil {
		r.Refusal = Malformed(err)
	}
}

// Message returns Msg, for access rules and the audit log.
func (r *Request[Req]) Message() proto.Message { return any(r.Msg).(proto.Message) }

// Refused implements [Input].
func (r *Request[Req]) Refused() *answer.Refusal { return r.Refusal }

// FromProto implements [Input].
func (r *Request[Req]) FromProto(m proto.Message) { r.Msg = any(m).(*Req) }

// ToProto implements [Input].
func (r *Request[Req]) ToProto(m proto.Message) { proto.Merge(m, r.Message()) }

// Malformed refuses a request that cannot be decoded.
func Malformed(err error) *answer.Refusal {
	return answer.Invalid(answer.MalformedRequest, "request", "cannot be decoded: %v", err)
}

// CheckTenant refuses a request that names a tenant.
func CheckTenant(req any) error {
	if r, ok := req.(interface{ GetTenant() string }); ok && r.GetTenant() != "" {
		return answer.Invalid(answer.TenantNotSupported, "tenant", "tenants are not supported yet; leave it empty")
	}
	return nil
}

// CheckPrefix refuses what no key can begin with.
func CheckPrefix(field, p string) *answer.Refusal {
	if intake.Plain(p, grains.MaxKeyBytes) {
		return nil
	}
	return answer.Invalid(answer.InvalidPrefix, field,
		"must be at most %d bytes of UTF-8 without control characters", grains.MaxKeyBytes)
}

// Fields calls f with each field of a message: the content of a length-delimited one, the number of a varint.
func Fields(data []byte, f func(n protowire.Number, t protowire.Type, value []byte, v uint64) error) error {
	for len(data) > 0 {
		number, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
		var value []byte
		var v uint64
		switch typ {
		case protowire.BytesType:
			value, n = protowire.ConsumeBytes(data)
		case protowire.VarintType:
			v, n = protowire.ConsumeVarint(data)
		default:
			n = protowire.ConsumeFieldValue(number, typ, data)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
		if err := f(number, typ, value, v); err != nil {
			return err
		}
	}
	return nil
}
