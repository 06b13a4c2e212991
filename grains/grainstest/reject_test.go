package grainstest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
)

type amount = *wrapperspb.Int64Value

// purse adds first and checks afterwards.
func purse(validatesFirst bool) *grains.Definition {
	add := func(_ *grains.Turn, s, e amount) error {
		s.Value += e.Value
		if s.Value < 0 {
			return grains.Reject("insufficient funds")
		}
		return nil
	}
	return grains.Kind[amount]{Name: "purse", Version: 1, ValidatesFirst: validatesFirst,
		Handlers: grains.Handlers[amount]{grains.On(add)}}.MustDefine()
}

var overdraft = []grainstest.Event{
	{Message: wrapperspb.Int64(100)}, {Message: wrapperspb.Int64(-500)}, {Message: wrapperspb.Int64(1)},
}

// failures collects what would fail a test.
type failures struct{ strings.Builder }

func (*failures) Helper() {}

func (f *failures) Fatalf(format string, args ...any) { fmt.Fprintf(f, format, args...) }

func TestRejectionIsUndoneAsOnANode(t *testing.T) {
	c := grainstest.NewCluster(t, purse(false))
	for _, e := range overdraft {
		_, _ = c.Publish("purse/1", e)
	}
	if balance := c.State("purse/1").(amount).Value; balance != 101 {
		t.Errorf("the balance is %d", balance)
	}
	if err := (grainstest.Suite{Kind: purse(false)}).Examine(overdraft); err != nil {
		t.Error(err)
	}
}

func TestValidatesFirstIsChecked(t *testing.T) {
	var failed failures
	c := grainstest.NewCluster(&failed, purse(true))
	for _, e := range overdraft {
		_, _ = c.Publish("purse/1", e)
	}
	err := grainstest.Suite{Kind: purse(true)}.Examine(overdraft)
	for _, got := range []string{failed.String(), fmt.Sprint(err)} {
		if !strings.Contains(got, "the state changed, although the kind has ValidatesFirst") {
			t.Errorf("got %q", got)
		}
	}
}

func TestClusterChecksServe(t *testing.T) {
	lookups := func(string, amount) []grains.Lookup {
		call := &grains.Call{ID: 1, Request: func(time.Time) []byte { return []byte("?") }}
		return []grains.Lookup{{Grain: grains.Ref{Kind: "purse", Key: "2"}, Call: call}}
	}
	evaluate := func(_ *grains.Reader, _, e amount) (amount, error) { return e, nil }
	handle := func(*grains.Turn, amount, amount, amount) error { return nil }
	kind := grains.Kind[amount]{Name: "purse", Version: 1,
		Handlers: grains.Handlers[amount]{grains.OnRead(lookups, evaluate, handle)},
		Serve: func(_ *grains.Served, s amount, _ []byte) ([]byte, error) {
			s.Value++
			return nil, nil
		}}
	var failed failures
	_, _ = grainstest.NewCluster(&failed, kind.MustDefine()).Publish("purse/1", overdraft[0])
	if got := failed.String(); got != "purse/2: Serve modified the state" {
		t.Errorf("got %q", got)
	}
}
