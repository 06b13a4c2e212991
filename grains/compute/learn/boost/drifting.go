package boost

// All future events lie on one side of a split by time. Inputs that change with time are therefore fitted last, and
// explain only what the others cannot.

// stableTrees is the number of trees that use no drifting input.
const stableTrees = 35

func (p *Params) drifts(input int) bool { return p.Drifting != nil && p.Drifting[input] }

// inputShares returns the chance of a stable and of a drifting input to be used by a tree. The first trees get the
// usual number of inputs, and a drifting input makes up for them in the later ones.
func (p *Params) inputShares(tree int) (stable, drifting float64) {
	stableInputs := 0
	for _, drifts := range p.Drifting {
		if !drifts {
			stableInputs++
		}
	}
	switch {
	case stableInputs == 0 || stableInputs == len(p.Drifting):
		return p.InputShare, p.InputShare
	case tree < stableTrees:
		return p.InputShare * float64(len(p.Drifting)) / float64(stableInputs), 0
	}
	return p.InputShare, 2 * p.InputShare
}

// restsOnSilence reports whether a split of a drifting input gains too little without the unlabelled young rows. When
// labels are overdue, such a split cuts off the newest rows, and lowers the scores of all future events with theirs.
func (p *Params) restsOnSilence(input int, left, right, total sums) bool {
	gain := func(s sums) float64 { return sums{gradient: s.gradient - s.pending, hessian: s.hessian}.gain(p.L2) }
	return p.drifts(input) && gain(left)+gain(right) <= gain(total)+p.MinGain
}
