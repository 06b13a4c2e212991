package eval

import "slices"

// ClosedLoop measures a second run, which obeys its decisions in the test period: a stopped case gets no label.
type ClosedLoop struct {
	// Stopped counts the tested cases that did not take place, and HeldOut those that a holdout let through.
	Stopped int `json:"stopped"`
	HeldOut int `json:"heldOut"`
	Quality
}

// Obeying returns a plan for the closed loop of the same cases. Call it before the plan runs.
func (p *FraudPlan) Obeying() *FraudPlan {
	closed := *p
	closed.cases, closed.obeys = slices.Clone(p.cases), true
	return &closed
}

// SetClosedLoop adds the result of the plan from [FraudPlan.Obeying].
func (r *FraudResult) SetClosedLoop(closed *FraudResult) {
	r.ClosedLoop = &ClosedLoop{Stopped: closed.declines.Flagged, Quality: closed.Quality}
	r.setVerdict()
}

// setVerdict judges by the closed loop, if there is one, because that is what a live service gets.
func (r *FraudResult) setVerdict() {
	if r.ClosedLoop == nil {
		r.Verdict = r.verdict()
		return
	}
	r.Verdict = r.ClosedLoop.verdict()
	if r.ClosedLoop.Stopped > 0 {
		r.Verdict += " These figures are of the closed loop, in which stopped " + r.terms.cases + " get no label."
	}
}

// addClosedLoop sets the two runs side by side. They are the same if no decision had a consequence.
func (r *FraudResult) addClosedLoop(report *Report) {
	t, closed := r.terms, r.ClosedLoop
	if closed == nil || closed.Stopped+closed.HeldOut == 0 {
		return
	}
	table := Table{
		Title: "The outcome " + string(r.set.declining) + ", without and with its effect on the labels",
		Header: []string{"Loop", "Average precision", capital(t.positives) + " caught",
			capital(t.negatives) + " " + t.refused},
	}
	add := func(name string, q *Quality) {
		d := q.declines
		table.add(name, withInterval(q.Rankings[0].AveragePrecision, q.Rankings[0].AveragePrecisionInterval),
			english.Sprintf("%d (%s)", d.Caught, percent(d.Recall)),
			english.Sprintf("%d (%s)", d.Refused, percent(d.RefusedShare)))
	}
	add("open", &r.Quality)
	add("closed", &closed.Quality)
	report.Tables = slices.Insert(report.Tables, 0, table)
	report.Notes = append(report.Notes, english.Sprintf("In the closed loop, %d tested %s were stopped and got no label, "+
		"and %d were held out. The other tables, the curves and the baselines are of the open loop, which gets every label.",
		closed.Stopped, t.cases, closed.HeldOut))
}
