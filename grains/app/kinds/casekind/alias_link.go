package casekind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The case of an event lists its aliases, so that they are erased and expire with it.

// maxLinks bounds the state of a case, and the effects of its deletion.
const maxLinks = 256

func usesAliases(s *pb.Case) bool { return len(s.Claims)+len(s.Forwarded)+len(s.Aliases) > 0 }

func sendLink(t *grains.Turn, claim *pb.Label, removed bool) {
	alias := &pb.Labelling{Key: t.Key(), Label: &pb.Label{Id: claim.Id}}
	t.Send(app.CaseGrain(plan.ClaimedCase(t.Key(), claim)), &pb.LinkAlias{Alias: alias, Removed: removed})
}

func linkAlias(t *grains.Turn, s *pb.Case, e *pb.LinkAlias) error {
	s.Aliases = slices.DeleteFunc(s.Aliases, func(a *pb.Labelling) bool {
		return a.Key == e.Alias.Key && a.Label.Id == e.Alias.Label.Id
	})
	if e.Removed {
		dropUnused(t, s)
	} else if len(s.Aliases) < maxLinks {
		s.Aliases = append(s.Aliases, e.Alias)
	}
	return nil
}

// meetAliases follows the arrival of a case's event. An id that is also claimed as an alias counts as repeated.
func meetAliases(t *grains.Turn, s *pb.Case) {
	for _, alias := range s.Aliases {
		t.Send(app.CaseGrain(alias.Key), &pb.RenewAlias{})
		reportEarlierClaim(t, alias.Label.Id)
	}
	if len(s.Claims) > 0 {
		countMismatch(t, 0, 1)
	}
}

// renewAlias only needs its record, which must not bring back an alias that has expired.
func renewAlias(t *grains.Turn, s *pb.Case, _ *pb.RenewAlias) error {
	dropUnused(t, s)
	return nil
}

// eraseAliases precedes the deletion of a case with its event.
func eraseAliases(t *grains.Turn, s *pb.Case) {
	for _, alias := range s.Aliases {
		t.Send(app.CaseGrain(alias.Key), &pb.EraseAlias{})
	}
	s.Aliases = nil
	passOnAliases(t, s)
}

// eraseAlias leaves the alias to the next claim, if another event has one.
func eraseAlias(t *grains.Turn, s *pb.Case, _ *pb.EraseAlias) error {
	sender, _ := t.Sender()
	s.Forwarded = slices.DeleteFunc(s.Forwarded, func(f *pb.Labelling) bool { return f.Key == sender.Key })
	last := dropClaims(t, s, func(c *pb.Label) bool { return plan.ClaimedCase(t.Key(), c) == sender.Key })
	if last && s.Opened == nil {
		s.Verdicts = nil // those of the versions without the alias
	}
	dropUnused(t, s)
	return nil
}

// passOnAliases sends the claims and links of a case that is being deleted to its next life.
func passOnAliases(t *grains.Turn, s *pb.Case) {
	for _, claim := range s.Claims {
		t.Send(t.Grain().String(), claim)
	}
	for _, alias := range s.Aliases {
		t.Send(t.Grain().String(), &pb.LinkAlias{Alias: alias})
	}
}
