package outbox

import (
	"errors"
	"testing"

	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestRequestWithAnErasedKeyIsNotSent(t *testing.T) {
	for _, h := range []*pb.Http{{Path: `["users",null]`}, {Query: `{"user":[null]}`}, {Headers: `{"X-User":null}`}} {
		_, err := requestOf(&appv1.Spec{}, &pb.Request{Http: h})
		if !errors.Is(err, errErased) {
			t.Errorf("%v: got %v", h, err)
		}
	}
}

func TestSignedIDHasNoDot(t *testing.T) {
	for defaults, want := range []string{"ada@example.org/1.5", "ada@example%2Eorg/1%2E5"} {
		r, err := requestOf(&appv1.Spec{Defaults: uint32(defaults)}, &pb.Request{IdempotencyKey: "ada@example.org/1.5"})
		if err != nil || r.ID != "ada@example.org/1.5" || r.SignedID != want {
			t.Errorf("defaults %d: got %q and %q, %v", defaults, r.ID, r.SignedID, err)
		}
	}
}
