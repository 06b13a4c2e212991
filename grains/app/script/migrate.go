package script

import (
	"errors"

	"go.starlark.net/starlark"

	"github.com/granary-dev/granary/grains/app/document"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// MigrateMethod runs before the first method that an existing actor runs under a changed script.
const MigrateMethod = "_migrate"

// migrate notes the script in the outcome only once an actor has met one that migrates, so others store nothing.
func (r *run) migrate() error {
	p, turn := r.program, r.turn
	_, migrates := p.functions[MigrateMethod]
	if turn.Script == p.Digest || !migrates && turn.Script == 0 {
		return nil
	}
	r.outcome.Script = p.Digest
	if !migrates || turn.State == nil || turn.Method == MigrateMethod {
		return nil
	}
	fn, err := p.method(MigrateMethod, &pb.Node{Json: document.Object})
	if err != nil {
		return err
	}
	r.migrated = true
	_, err = starlark.Call(&r.thread, fn.Function, starlark.Tuple{context{r}}, nil)
	switch {
	case err != nil:
		failure := *p.explain(err)
		failure.Message = MigrateMethod + ": " + failure.Message
		return &failure
	case r.outcome.Deferred != 0:
		return errors.New(MigrateMethod + " has no caller, so it cannot use ctx.defer")
	}
	return nil
}
