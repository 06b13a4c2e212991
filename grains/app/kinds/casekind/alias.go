package casekind

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The case of an alias forwards its labels to the case that its first claim names. It remembers them, and moves them
// when another claim becomes the first. So the result does not depend on the order in which the messages arrive.

const (
	// maxClaims of each scheme and maxForwarded labels bound the state of an alias.
	maxClaims, maxForwarded = 32, 512
	// movesPerTurn bounds the effects of a turn.
	movesPerTurn = 64
)

// ClaimInForce returns the claim of a scheme that makes a case an alias, or nil. An event's own id is never an alias.
func ClaimInForce(s *pb.Case, scheme uint32) *pb.Label {
	i := slices.IndexFunc(s.Claims, func(c *pb.Label) bool { return c.Id == scheme })
	if i < 0 || s.Opened != nil && s.Retracted == 0 {
		return nil
	}
	return s.Claims[i]
}

// destination returns the key of the case to which a label must be forwarded, or "".
func destination(t *grains.Turn, s *pb.Case, l *pb.Label) string {
	claim := ClaimInForce(s, l.AliasScheme)
	if claim == nil {
		return ""
	}
	return plan.ClaimedCase(t.Key(), claim)
}

// forwardedCopy has no scheme, so aliases cannot form a loop.
func forwardedCopy(t *grains.Turn, l *pb.Label) *pb.Label {
	l = proto.CloneOf(l)
	l.AliasScheme = 0
	l.Via = max(1, uint32(app.KeyHash(t.Key())))
	return l
}

func indexOfForwarded(s *pb.Case, l *pb.Label) int {
	return slices.IndexFunc(s.Forwarded, func(f *pb.Labelling) bool {
		return f.Label.Id == l.Id && eval.SameLabel(f.Label, l)
	})
}

// labelOrClaim is the handler of labels from version 4 on.
func labelOrClaim(t *grains.Turn, s *pb.Case, e *pb.Label) error {
	if plan.IsClaim(e) {
		addClaim(t, s, e)
		return nil
	}
	if to := destination(t, s, e); to != "" {
		forward(t, s, e, to)
		return nil
	}
	if e.Via != 0 { // the alias may have moved the label away and back
		s.Retractions = slices.DeleteFunc(s.Retractions, func(r *pb.WaitingRetraction) bool {
			return r.Label.GetId() == e.Id && eval.SameLabel(r.Label, e)
		})
	}
	return datedLabel(t, s, e)
}

// forward also passes on a repeat, because a rebuild must reach a case that has lost the label.
func forward(t *grains.Turn, s *pb.Case, l *pb.Label, to string) {
	if indexOfForwarded(s, l) < 0 {
		s.Forwarded = append(s.Forwarded[max(0, len(s.Forwarded)-maxForwarded+1):], &pb.Labelling{Key: to, Label: l})
	}
	t.Send(app.CaseGrain(to), forwardedCopy(t, l))
}

// retractLabelOrClaim is the counterpart of [labelOrClaim].
func retractLabelOrClaim(t *grains.Turn, s *pb.Case, e *pb.RetractLabel) error {
	if plan.IsClaim(e.Label) {
		removeClaim(t, s, e.Label)
		return nil
	}
	to := destination(t, s, e.Label)
	if i := indexOfForwarded(s, e.Label); i >= 0 {
		to = s.Forwarded[i].Key
		s.Forwarded = slices.Delete(s.Forwarded, i, i+1)
	}
	if to != "" {
		t.Send(app.CaseGrain(to), &pb.RetractLabel{Label: forwardedCopy(t, e.Label)})
	}
	return retractLabelOrWait(t, s, e)
}

// compareClaims gives the order in which training sets sort them too.
func compareClaims(a, b *pb.Label) int {
	return cmp.Or(cmp.Compare(a.Arrived, b.Arrived), cmp.Compare(a.Time, b.Time),
		cmp.Compare(len(a.AliasOf), len(b.AliasOf)), cmp.Compare(a.AliasOf, b.AliasOf))
}

// sameClaim ignores the event time, which an edit may change.
func sameClaim(a, b *pb.Label) bool {
	return a.Id == b.Id && a.AliasOf == b.AliasOf && a.Arrived == b.Arrived && a.Origin == b.Origin
}

func addClaim(t *grains.Turn, s *pb.Case, e *pb.Label) {
	sendLink(t, e, false)
	if slices.ContainsFunc(s.Claims, func(c *pb.Label) bool { return sameClaim(c, e) }) {
		return
	}
	if len(s.Claims) == 0 && s.Opened != nil {
		countMismatch(t, 0, 1)
	}
	s.Claims = append(s.Claims, e)
	slices.SortStableFunc(s.Claims, compareClaims)
	rivals := slices.DeleteFunc(slices.Clone(s.Claims), func(c *pb.Label) bool { return c.Id != e.Id })
	if slices.ContainsFunc(rivals, func(c *pb.Label) bool { return c.AliasOf != e.AliasOf }) {
		reportEarlierClaim(t, e.Id)
	}
	if len(rivals) > maxClaims {
		removeClaim(t, s, rivals[maxClaims])
	}
}

func removeClaim(t *grains.Turn, s *pb.Case, e *pb.Label) {
	dropClaims(t, s, func(c *pb.Label) bool { return sameClaim(c, e) })
	if !slices.ContainsFunc(s.Claims, func(c *pb.Label) bool { return c.Id == e.Id && c.AliasOf == e.AliasOf }) {
		sendLink(t, e, true)
	}
	dropUnused(t, s)
}

// dropClaims reports whether it has dropped the last one.
func dropClaims(t *grains.Turn, s *pb.Case, selects func(*pb.Label) bool) (last bool) {
	had := len(s.Claims) > 0
	s.Claims = slices.DeleteFunc(s.Claims, selects)
	last = had && len(s.Claims) == 0
	if last && s.Opened != nil {
		countMismatch(t, 0, -1)
	}
	return last
}

// reportEarlierClaim tells the readers of a time range that a claim from before that range may matter. It is the report
// that a case makes of a label which has waited.
func reportEarlierClaim(t *grains.Turn, scheme uint32) { countMismatch(t, scheme, -1) }

// moveLabels brings each label to its destination, in further turns if there are many.
func moveLabels(t *grains.Turn, s *pb.Case) error {
	if len(s.Claims)+len(s.Forwarded) == 0 {
		return nil
	}
	for range movesPerTurn {
		l := recallLabel(t, s)
		if l == nil {
			l = takeWaitingLabel(t, s)
		}
		if l == nil {
			return nil
		}
		err := labelOrClaim(t, s, l)
		if err != nil {
			return err
		}
	}
	t.After(0, &pb.FetchDue{})
	return nil
}

// recallLabel takes back a label whose destination has changed. It returns nil if there is none.
func recallLabel(t *grains.Turn, s *pb.Case) *pb.Label {
	for i, f := range s.Forwarded {
		if f.Key != destination(t, s, f.Label) {
			t.Send(app.CaseGrain(f.Key), &pb.RetractLabel{Label: forwardedCopy(t, f.Label)})
			s.Forwarded = slices.Delete(s.Forwarded, i, i+1)
			return f.Label
		}
	}
	return nil
}

// takeWaitingLabel removes a label that has preceded the claim. It returns nil if there is none.
func takeWaitingLabel(t *grains.Turn, s *pb.Case) *pb.Label {
	for _, v := range s.Verdicts {
		for i, l := range eval.Received(v) {
			if destination(t, s, l) != "" {
				labelsOf(t, s).Remove(v, i)
				dropUnused(t, s)
				return l
			}
		}
	}
	return nil
}
