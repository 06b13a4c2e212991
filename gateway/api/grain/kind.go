package grain

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/pbjson"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Kinds describes the kinds and the streams that they publish to. Kinds are compiled in, so Start does most of that.
type Kinds struct {
	Catalog *grains.Catalog
	Intake  *intake.Intake

	byVersion  map[*grains.Definition]*v1.DescribeResponse
	publishers map[string][]string // kinds by stream
	streams    []string            // sorted
}

// Methods implements [api.Service].
func (s *Kinds) Methods() []api.Method {
	return []api.Method{
		api.Unary(v1.KindService_List_FullMethodName, "ListKinds", s.listKinds).Needs(api.AnyRole),
		api.Unary(v1.KindService_Describe_FullMethodName, "Describe", s.describe).Needs(api.AnyRole),
		api.Unary(v1.StreamService_List_FullMethodName, "ListStreams", s.listStreams).Needs(api.AnyRole),
	}
}

// Start describes the catalog.
func (s *Kinds) Start() {
	s.byVersion, s.publishers = map[*grains.Definition]*v1.DescribeResponse{}, map[string][]string{}
	for _, kind := range s.Catalog.Kinds() {
		var earlier []uint32
		for _, d := range slices.Backward(kind.Versions()) {
			s.byVersion[d] = &v1.DescribeResponse{Kind: describeKind(d, earlier), FileDescriptorSet: descriptors(d)}
			earlier = append(earlier, d.Version)
		}
		for _, name := range kind.Streams() {
			s.publishers[name] = append(s.publishers[name], kind.Name)
		}
	}
	s.streams = slices.Sorted(maps.Keys(s.publishers))
}

// CheckStream refuses a stream that no kind publishes to.
func (s *Kinds) CheckStream(name string) *answer.Refusal {
	if s.publishers[name] != nil {
		return nil
	}
	return answer.InvalidCode(codes.NotFound, answer.UnknownStream, "stream",
		"unknown stream %q: no kind publishes to it",
		answer.Text(name, 128)).With("streams", strings.Join(s.streams, ","))
}

// listStreams is StreamService.List.
func (s *Kinds) listStreams(context.Context, *v1.StreamServiceListRequest) (*v1.StreamServiceListResponse, error) {
	list := &v1.StreamServiceListResponse{}
	for _, name := range s.streams {
		list.Streams = append(list.Streams, &v1.StreamInfo{Name: name, Kinds: s.publishers[name]})
	}
	return list, nil
}

func describeKind(d *grains.Definition, earlier []uint32) *v1.Kind {
	k := &v1.Kind{
		Name: d.Name, Version: d.Version, Description: d.Doc, State: string(d.StateDescriptor().FullName()),
		IdWindow: durationpb.New(d.IDWindow), EarlierVersions: earlier, Streams: d.Streams(),
		Stateless: d.Stateless(), IgnoreUnknownJson: d.IgnoreUnknownJSON,
	}
	if d.Fingerprint != nil {
		k.IdWindow = durationpb.New(grains.LongIDWindow)
	}
	for _, e := range d.Events() {
		k.Events = append(k.Events, describeEvent(d, e))
	}
	for _, q := range d.Queries() {
		k.Queries = append(k.Queries, &v1.QueryType{
			Name: q.Name, Fields: fieldsOf(q.Descriptor()), Example: example(q.New()), Reply: q.Reply.Name,
		})
	}
	return k
}

// listKinds is KindService.List.
func (s *Kinds) listKinds(context.Context, *v1.KindServiceListRequest) (*v1.KindServiceListResponse, error) {
	list := &v1.KindServiceListResponse{}
	for _, kind := range s.Catalog.Kinds() {
		if version, active := s.Catalog.Active(kind); active {
			list.Kinds = append(list.Kinds, s.byVersion[version].Kind)
		}
	}
	return list, nil
}

// describe is KindService.Describe.
func (s *Kinds) describe(_ context.Context, req *v1.DescribeRequest) (*v1.DescribeResponse, error) {
	kind, r := s.Intake.Kind("kind", req.GetKind())
	if r != nil {
		return nil, r
	}
	version, _ := s.Catalog.Active(kind)
	return s.byVersion[version], nil
}

func describeEvent(kind *grains.Definition, e *grains.EventType) *v1.EventType {
	return &v1.EventType{
		Name: e.Name, Example: example(e.New()), Fields: fieldsOf(e.Descriptor()), ExternalTypes: e.ExternalTypes(),
		AdminOnly: api.AdminOnly(kind, e),
	}
}

func fieldsOf(d protoreflect.MessageDescriptor) (fields []*v1.Field) {
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		fields = append(fields, &v1.Field{Name: f.JSONName(), Type: fieldType(f)})
	}
	return fields
}

// fieldType is the type of a field as one would say it.
func fieldType(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return fmt.Sprintf("map<%s, %s>", fieldType(f.MapKey()), fieldType(f.MapValue()))
	case f.IsList():
		return "repeated " + singleType(f)
	}
	return singleType(f)
}

func singleType(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return string(f.Message().FullName())
	case f.Enum() != nil:
		return string(f.Enum().FullName())
	}
	return f.Kind().String()
}

// descriptors is a FileDescriptorSet with the files of a kind and all that they import, each behind those it imports.
func descriptors(d *grains.Definition) []byte {
	set := &descriptorpb.FileDescriptorSet{}
	seen := map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(f protoreflect.FileDescriptor) {
		if seen[f.Path()] {
			return
		}
		seen[f.Path()] = true
		for i := range f.Imports().Len() {
			add(f.Imports().Get(i).FileDescriptor)
		}
		set.File = append(set.File, protodesc.ToFileDescriptorProto(f))
	}
	add(d.StateDescriptor().ParentFile())
	for _, e := range d.Events() {
		add(e.Descriptor().ParentFile())
	}
	for _, q := range d.Queries() {
		add(q.Descriptor().ParentFile())
		add(q.Reply.Descriptor().ParentFile())
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(set)
	if err != nil {
		panic(err) // descriptors came from the protobuf runtime
	}
	return b
}

// maxExampleDepth is where the example of a message that can hold itself ends.
const maxExampleDepth = 4

// example is a message in JSON with every field set; of a oneof its first member.
func example(empty proto.Message) string {
	m := empty.ProtoReflect()
	fill(m, 1)
	text, err := pbjson.Marshal(m.Interface())
	if err != nil {
		return "{}"
	}
	var out bytes.Buffer
	if err := json.Compact(&out, text); err != nil { // protojson varies its spaces
		return "{}"
	}
	return out.String()
}

// omitted fields would silence the alerts of a client that copies an example.
var omitted = map[protoreflect.FullName]bool{
	"granary.account.v1.Charged.history": true, "granary.account.v1.Labelled.history": true,
}

func fill(m protoreflect.Message, depth int) {
	if fillKnown(m) {
		return
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() && o.Fields().Get(0) != f {
			continue
		}
		if depth > maxExampleDepth && f.Message() != nil || omitted[f.FullName()] {
			continue
		}
		switch {
		case f.IsMap():
			entries := m.Mutable(f).Map()
			v := entries.NewValue()
			entries.Set(sample(f.MapKey()).MapKey(), filled(f.MapValue(), v, depth))
		case f.IsList():
			list := m.Mutable(f).List()
			list.Append(filled(f, list.NewElement(), depth))
		default:
			m.Set(f, filled(f, m.NewField(f), depth))
		}
	}
}

// fillKnown sets messages whose fields have to fit together.
func fillKnown(m protoreflect.Message) bool {
	set := func(name protoreflect.Name, v protoreflect.Value) { m.Set(m.Descriptor().Fields().ByName(name), v) }
	switch m.Descriptor().FullName() {
	case "google.protobuf.Timestamp":
		set("seconds", protoreflect.ValueOfInt64(1767225600)) // the first second of 2026
	case "google.protobuf.Duration":
		set("seconds", protoreflect.ValueOfInt64(90))
	case "google.protobuf.Value":
		set("string_value", protoreflect.ValueOfString("text"))
	case "google.protobuf.Any", "google.protobuf.FieldMask":
	default:
		return false
	}
	return true
}

func filled(f protoreflect.FieldDescriptor, empty protoreflect.Value, depth int) protoreflect.Value {
	if f.Message() != nil {
		fill(empty.Message(), depth+1)
		return empty
	}
	return sample(f)
}

// sample is a value that says something of its type and is not the default.
func sample(f protoreflect.FieldDescriptor) protoreflect.Value {
	if f.Name() == "currency" && f.Kind() == protoreflect.StringKind {
		return protoreflect.ValueOfString("EUR")
	}
	switch f.Kind() {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(true)
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(f.Enum().Values().Get(min(1, f.Enum().Values().Len()-1)).Number())
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return protoreflect.ValueOfInt32(7)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return protoreflect.ValueOfUint32(7)
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return protoreflect.ValueOfInt64(7)
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return protoreflect.ValueOfUint64(7)
	case protoreflect.FloatKind:
		return protoreflect.ValueOfFloat32(1.5)
	case protoreflect.DoubleKind:
		return protoreflect.ValueOfFloat64(1.5)
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte("bytes"))
	}
	return protoreflect.ValueOfString(string(f.Name()))
}
