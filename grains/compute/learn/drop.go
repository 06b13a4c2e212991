package learn

import fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"

// Drop removes an unlabelled example that can no longer get a label. Unlike [Learner.Withdraw], this is routine, so it
// takes as many of them to cause a training as it takes new examples.
func (l *Learner) Drop(t Turn, s *fraudv1.Trainer, e *fraudv1.Example) {
	if !isSampled(s, e) {
		return
	}
	s.Charges = remove(s.Charges, s.ChargeSampler, e)
	s.Retained = remove(s.Retained, nil, e)
	s.Fresh++
	if l.needsReminder(s) {
		l.schedule(t, s)
	}
}
