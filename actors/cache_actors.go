package actors

import (
	"math"

	"github.com/asynkron/protoactor-go/actor"
)

// maxSpareActors bounds the actors that a shard keeps for its next activations.
const maxSpareActors = 1024

// actorPool spawns and reuses the actors of activations. Call init once; an activation then takes an actor when it
// enters memory, and releases it when it leaves.
type actorPool struct {
	*core

	props    *actor.Props
	spawning *grainActor
	spare    []*grainActor
}

// grainActor is the actor of one active grain. It serves another one after a passivation, because spawning and
// stopping cost more than a small turn.
type grainActor struct {
	pid     *actor.PID
	mailbox mailbox
}

// Receive runs a turn.
func (*grainActor) Receive(ctx actor.Context) {
	if m, ok := ctx.Message().(*turnMessage); ok {
		m.run()
	}
}

func (p *actorPool) init() {
	p.props = actor.PropsFromProducer(func() actor.Actor { return p.spawning },
		actor.WithMailbox(func() actor.Mailbox { return &p.spawning.mailbox }),
		actor.WithDispatcher(actor.NewSynchronizedDispatcher(math.MaxInt)))
}

func (p *actorPool) take() *grainActor {
	if n := len(p.spare); n > 0 {
		taken := p.spare[n-1]
		p.spare = p.spare[:n-1]
		return taken
	}
	p.spawning = &grainActor{}
	p.spawning.pid = p.cfg.System.Root.Spawn(p.props)
	return p.spawning
}

func (p *actorPool) release(a *activation) {
	switch {
	case a.actor == nil:
	case len(p.spare) < maxSpareActors:
		p.spare = append(p.spare, a.actor)
	default:
		p.cfg.System.Root.Stop(a.actor.pid)
	}
	a.actor = nil
}

func (p *actorPool) stopSpare() {
	for _, spare := range p.spare {
		p.cfg.System.Root.Stop(spare.pid)
	}
	p.spare = nil
}
