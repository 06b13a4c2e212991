package actors

import "github.com/asynkron/protoactor-go/actor"

// maxSpareActors bounds the actors that a shard keeps for its next activations.
const maxSpareActors = 256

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

func (s *Shard) takeActor() *grainActor {
	if n := len(s.spare); n > 0 {
		taken := s.spare[n-1]
		s.spare = s.spare[:n-1]
		return taken
	}
	s.spawning = &grainActor{}
	s.spawning.pid = s.cfg.System.Root.Spawn(s.props)
	return s.spawning
}

func (s *Shard) releaseActor(a *activation) {
	switch {
	case a.actor == nil:
	case len(s.spare) < maxSpareActors:
		s.spare = append(s.spare, a.actor)
	default:
		s.cfg.System.Root.Stop(a.actor.pid)
	}
	a.actor = nil
}

func (s *Shard) stopSpareActors() {
	for _, spare := range s.spare {
		s.cfg.System.Root.Stop(spare.pid)
	}
	s.spare = nil
}
