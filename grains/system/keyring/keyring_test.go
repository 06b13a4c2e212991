package keyring

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestRegistryLimits(t *testing.T) {
	kind, state := Kind.MustDefine(), &authv1.Registry{}
	apply := func(sender grains.Ref, e proto.Message, want bool) {
		t.Helper()
		typ, _ := kind.Event(string(proto.MessageName(e)))
		if err := new(grains.Runner).Run(typ, grains.Input{Sender: sender}, state, e).Err; (err == nil) != want {
			t.Fatalf("%v: %v", e, err)
		}
	}
	key := func(id int) proto.Message { return &authv1.StoredKey{Key: &granaryv1.ApiKey{Id: fmt.Sprint(id)}} }
	apply(grains.Ref{Kind: "probe", Key: "1"}, key(0), false)
	for i := range maxKeys + 1 {
		apply(grains.Ref{}, key(i), i < maxKeys)
	}
	apply(grains.Ref{}, &authv1.KeyRevoked{Id: "7"}, true)
	apply(grains.Ref{}, key(7), false)
	apply(grains.Ref{}, key(maxKeys), true)
	if len(state.Keys) != maxKeys || findKey(state, "7") != nil {
		t.Error("the revoked key was not dropped")
	}
}
