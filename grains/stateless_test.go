package grains_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/grains"
)

// Kinds with this state predate NoState, and keep their snapshots.
func TestEmptyStateIsNotStateless(t *testing.T) {
	type empty = *emptypb.Empty
	handlers := grains.Handlers[empty]{grains.On(func(*grains.Turn, empty, empty) error { return nil })}
	if (grains.Kind[empty]{Name: "relay", Version: 1, Handlers: handlers}).MustDefine().Stateless() {
		t.Error("the kind became stateless without opting in")
	}
}
