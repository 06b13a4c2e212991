package queue

import (
	"sync"
	"time"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// topicKind only journals its events: subscriptions read the Append records.
var topicKind = grains.Kind[grains.NoState]{
	Name: TopicKind, Version: 1, Doc: "a partition of a topic",
	Handlers: grains.Handlers[grains.NoState]{
		grains.On(func(*grains.Turn, grains.NoState, *brokerv1.Append) error { return nil }),
		grains.On(func(t *grains.Turn, _ grains.NoState, e *brokerv1.Schedule) error {
			t.At(time.UnixMicro(e.Due), e.Append)
			return nil
		}),
	},
}

var producerKind = grains.Kind[*brokerv1.Producer]{
	Name: ProducerKind, Version: 2, Doc: "the last sequence of a topic's producer",
	Handlers: grains.Handlers[*brokerv1.Producer]{replying(produce), replying(advance)},
	Earlier: []grains.Logic[*brokerv1.Producer]{
		{Version: 1, Handlers: grains.Handlers[*brokerv1.Producer]{replying(produce)}},
	},
}

func produce(t *grains.Turn, p *brokerv1.Producer, e *brokerv1.Produce) *brokerv1.Result {
	result := &brokerv1.Result{}
	for i, sequence := range e.Sequences {
		if sequence <= p.LastSequence {
			result.Duplicates++
			continue
		}
		send(t, e.Envelopes[i])
		p.LastSequence = sequence
	}
	result.Id = p.LastSequence
	return result
}

func advance(t *grains.Turn, p *brokerv1.Producer, e *brokerv1.Advance) *brokerv1.Result {
	result := produce(t, p, e.Produce)
	if e.Sequence >= p.LastSequence {
		p.LastSequence, p.Checkpoint, result.Id = e.Sequence, e.Checkpoint, e.Sequence
	}
	return result
}

// opaqueTypes caches descriptors without fields, by full name.
var opaqueTypes sync.Map

// send sends an encoded event. The payload travels as unknown fields, so that replay does not depend on the message
// types in the binary.
func send(t *grains.Turn, e *brokerv1.Envelope) {
	descriptor, ok := opaqueTypes.Load(e.Type)
	if !ok {
		name := protoreflect.FullName(e.Type)
		file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
			Name: new("opaque.proto"), Package: new(string(name.Parent())),
			MessageType: []*descriptorpb.DescriptorProto{{Name: new(string(name.Name()))}},
		}, nil)
		if err != nil {
			panic(err) // gateways take the name from a descriptor
		}
		descriptor, _ = opaqueTypes.LoadOrStore(e.Type, file.Messages().Get(0))
	}
	event := dynamicpb.NewMessage(descriptor.(protoreflect.MessageDescriptor))
	event.SetUnknown(e.Payload)
	t.Send(e.Grain, event)
}
