package grains_test

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestExternalTypes(t *testing.T) {
	kind, event := tree(nil), &wrapperspb.BoolValue{}
	kind.ExternalTypes = map[string]proto.Message{"urn:flag-set/1.0": event}
	for _, version := range kind.MustDefine().Versions() {
		if e, _ := version.Event("urn:flag-set/1.0"); e != version.Events()[0] {
			t.Errorf("version %d does not resolve the external name", version.Version)
		}
	}
	for name, to := range map[string]proto.Message{
		"": event, "a\n": event, "BoolValue": event, "nil": nil, "unhandled": &wrapperspb.BytesValue{},
	} {
		kind.ExternalTypes = map[string]proto.Message{name: to}
		if _, err := kind.Define(); err == nil {
			t.Errorf("external type %q was accepted", name)
		}
	}
}
