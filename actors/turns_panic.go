package actors

import (
	"errors"

	"github.com/granary-dev/granary/grains"
)

// Panic reports a handler that panicked. A shard reports each kind and place once, because a fault tends to repeat.
type Panic struct {
	Grain grains.Ref
	// Handler is the full name of the event, or "Serve".
	Handler string
	// Reason and Stack are from the [grains.Panicked].
	Reason, Stack string
}

type panicSite struct{ kind, place string }

// reportPanic ignores other errors.
func (t *turns) reportPanic(a *activation, handler string, err error, fx *Effects) {
	var p *grains.Panicked
	if !errors.As(err, &p) {
		return
	}
	site := panicSite{a.name.Kind, p.Place}
	if t.panics[site] || len(t.panics) >= maxReported {
		return
	}
	t.panics[site] = true
	fx.Panics = append(fx.Panics, Panic{a.name, handler, excerpt(p.Error()), p.Stack})
}
