package expiry

import (
	"context"
	"errors"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/retention"
)

// silent accepts requests and never responds.
type silent struct{ routing.Router }

func (silent) Table() routing.Table                { return routing.NewTable(1) }
func (silent) Read(uint64, *actors.Read) error     { return nil }
func (silent) Settle(uint64, *actors.Settle) error { return nil }

func TestTimeoutGivesNoAdviceForClients(t *testing.T) {
	catalog, err := grains.NewCatalog(retention.Kind.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	c := shardcall.Caller{Router: silent{}}
	_, registry := Registry(ctx, c, catalog)
	for _, err := range []error{
		registry,
		Forward(ctx, c, 1, make([]retention.Erasure, 1)),
		DeleteOrphans(ctx, c, 1, map[string]retention.Filter{"k": {Orphaned: func(string) bool { return true }}}),
	} {
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	}
}
