package backtest

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var errMalformedPart = errors.New("a part of the backtest does not match its report")

// merging is the state of a reporter that takes the results of others.
type merging struct {
	sync.Mutex
	tested uint64
}

func (r *reporter) sorters() []*sorter {
	all := []*sorter{r.deferred, r.changed}
	for _, scores := range r.rankings {
		all = append(all, scores.sorter)
	}
	return all
}

// entry is a part of a report whose place depends on the events. Only changes and differences have examples.
type entry struct {
	message  any
	examples *[]string
}

func entriesOf(r *appv1.BacktestReport) (all []entry) {
	for _, o := range r.Outcomes {
		all = append(all, entry{message: o})
	}
	for _, rule := range r.Rules {
		all = append(all, entry{message: rule})
	}
	for _, c := range r.Changes {
		all = append(all, entry{c, &c.Examples})
	}
	for _, d := range slices.Concat(r.EditChanges, r.OtherChanges) {
		all = append(all, entry{d, &d.Examples})
	}
	return all
}

// talliesOf returns those that a message has itself. Some may be nil.
func talliesOf(message any) (all []*appv1.Tally) {
	switch m := message.(type) {
	case *appv1.BacktestOutcome:
		return []*appv1.Tally{m.Tested, m.Actual, m.Shadow, m.Active}
	case *appv1.BacktestRule:
		return []*appv1.Tally{m.Tested, m.Actual, m.Active}
	case *appv1.BacktestReport:
		all = []*appv1.Tally{m.Tested, m.Stopped, m.HeldOut}
		for _, model := range m.Models {
			all = append(all, model.Measured)
			for _, t := range model.Thresholds {
				all = append(all, t.Events)
			}
		}
	case interface{ GetEvents() *appv1.Tally }:
		return []*appv1.Tally{m.GetEvents()}
	}
	return all
}

func tallyAmounts(m *appv1.TallyMoney) []*float64 {
	return []*float64{&m.Positive, &m.Negative, &m.Unlabelled}
}

func sumAmounts(m *appv1.BacktestMoney) []*float64 {
	return []*float64{&m.Caught, &m.Missed, &m.Refused, &m.Reviewed, &m.Unlabelled}
}

func allTallies(r *appv1.BacktestReport) []*appv1.Tally {
	tallies := talliesOf(r)
	for _, e := range entriesOf(r) {
		tallies = append(tallies, talliesOf(e.message)...)
	}
	return tallies
}

func amountsOf(r *appv1.BacktestReport) (all []*float64) {
	for _, t := range allTallies(r) {
		for _, m := range t.GetMoney() {
			all = append(all, tallyAmounts(m)...)
		}
	}
	for _, m := range r.Money {
		all = append(all, sumAmounts(m)...)
	}
	return all
}

// counts returns all that the reporter has but its sorts. Call it instead of finish.
func (r *reporter) counts() *pb.BacktestCounts {
	c := &pb.BacktestCounts{Report: r.report, First: r.first, Last: r.last, Undecided: r.undecided,
		Corrected: r.corrected, Unpriced: r.money.unpriced, Incomplete: r.incomplete, Immature: r.immature.position[:]}
	c.Evidence = r.evidence.encode(r.report)
	r.report.Money = slices.Concat(slices.Collect(maps.Values(r.money.sums))...)
	for _, total := range amountsOf(r.report) {
		c.Lost = append(c.Lost, r.money.lost[total])
	}
	for _, e := range entriesOf(r.report) {
		first := r.order.entries[e.message]
		u := &pb.BacktestUse{Position: first.row[:], Order: uint32(first.n)}
		for _, p := range r.order.examples[e.examples] {
			u.Examples = append(u.Examples, p[:]...)
		}
		c.Uses = append(c.Uses, u)
	}
	return c
}

// merge adds a part of the results of another reporter of the same query. It is safe for concurrent use.
func (r *reporter) merge(part *pb.BacktestPart) error {
	switch pass(part.Pass) {
	case sorted:
		return errNeedsOrder
	case full:
		return errNeedsHistory
	case streamed:
	}
	r.merging.Lock()
	defer r.merging.Unlock()
	r.merging.tested += part.Tested
	r.query.Progress.setTested(r.merging.tested)
	err := r.mergeSorts(part.Sorted)
	if err != nil || part.Counts.GetReport().GetTested().GetEvents() == 0 {
		return err
	}
	return r.mergeCounts(part.Counts)
}

func (r *reporter) mergeSorts(records [][]byte) error {
	sorters := r.sorters()
	if len(records) != len(sorters) {
		return errMalformedPart
	}
	for i, data := range records {
		for len(data) > 0 {
			record, n := protowire.ConsumeBytes(data)
			if n < 0 {
				return errMalformedPart
			}
			err := sorters[i].add(record)
			if err != nil {
				return err
			}
			data = data[n:]
		}
	}
	return nil
}

// merger adds the counts of one reporter to another.
type merger struct {
	*reporter
	lost  map[*float64]float64
	uses  map[any]*pb.BacktestUse
	other *evidence
}

func (r *reporter) mergeCounts(c *pb.BacktestCounts) error {
	amounts, entries := amountsOf(c.Report), entriesOf(c.Report)
	if len(amounts) != len(c.Lost) || len(entries) != len(c.Uses) || len(c.Incomplete) != len(r.incomplete) ||
		len(talliesOf(c.Report)) != len(talliesOf(r.report)) {
		return errMalformedPart
	}
	other, err := decodeEvidence(c.Evidence, c.Report)
	if err != nil {
		return errMalformedPart
	}
	r.evidence.merge(other)
	m := merger{r, map[*float64]float64{}, map[any]*pb.BacktestUse{}, other}
	for i, total := range amounts {
		m.lost[total] = c.Lost[i]
	}
	for i, e := range entries {
		m.uses[e.message] = c.Uses[i]
	}
	m.addFigures(c)
	m.addTallies(r.report, c.Report)
	m.addEntries(c.Report)
	for _, from := range c.Report.Money {
		m.addAmounts(sumAmounts(r.money.sumOf(from.Decisions, from.Currency)), sumAmounts(from))
	}
	if len(r.money.sums) >= maxCurrencies {
		return errNeedsOrder
	}
	return nil
}

func positionOf(numbers []int64) (p position) {
	copy(p[:], numbers)
	return p
}

// addFigures precedes the tallies.
func (m merger) addFigures(c *pb.BacktestCounts) {
	if m.report.Tested.Events == 0 {
		m.first = c.First
	}
	m.first, m.last = min(m.first, c.First), max(m.last, c.Last)
	m.undecided += c.Undecided
	m.corrected += c.Corrected
	m.money.unpriced += c.Unpriced
	for i, n := range c.Incomplete {
		m.incomplete[i] += n
	}
	if p := positionOf(c.Immature); p.compare(m.immature.position) < 0 {
		m.immature = maturity{p[0], p}
	}
	for i, model := range c.Report.Models {
		m.report.Models[i].Scored += model.Scored
	}
}

func (m merger) addEntries(from *appv1.BacktestReport) {
	for _, o := range from.Outcomes {
		m.resume(o)
		m.addTallies(m.outcome(o.Name), o)
	}
	for _, other := range from.Rules {
		m.resume(other)
		rule := m.rule(other.Name)
		m.addTallies(rule, other)
		rule.Matched += other.Matched
		rule.Failed += other.Failed
		rule.Untrained += other.Untrained
		if other.Outcome != "" && other.Tested.GetEvents() > 0 {
			rule.Outcome = other.Outcome
		}
	}
	for _, other := range from.Changes {
		m.resume(other)
		c := m.change(other.ActualOutcome, other.Outcome)
		m.addTallies(c, other)
		m.addExamples(&c.Examples, other.Examples, other)
	}
	m.addDifferences(&m.report.EditChanges, from.EditChanges)
	m.addDifferences(&m.report.OtherChanges, from.OtherChanges)
}

func (m merger) addDifferences(all *[]*appv1.BacktestDifference, from []*appv1.BacktestDifference) {
	for _, other := range from {
		m.resume(other)
		d := m.difference(all, other.FromOutcome, other.ToOutcome, other.Cause)
		m.addTallies(d, other)
		m.addExamples(&d.Examples, other.Examples, other)
	}
}

// resume makes the next use that of an entry's first event.
func (m merger) resume(entry any) {
	first := m.uses[entry]
	m.order.current = use{row: positionOf(first.Position), n: int(first.Order) - 1}
}

func (m merger) addExamples(examples *[]string, ids []string, entry any) {
	positions := slices.Collect(slices.Chunk(m.uses[entry].Examples, len(position{})))
	for i := range min(len(ids), len(positions)) {
		m.order.current.row = positionOf(positions[i])
		m.order.offer(examples, ids[i])
	}
}

// addTallies takes two messages of one type.
func (m merger) addTallies(message, other any) {
	tallies := talliesOf(message)
	for i, from := range talliesOf(other) {
		t := tallies[i]
		if from == nil || t == nil {
			continue
		}
		t.Events += from.Events
		t.Positive += from.Positive
		t.Negative += from.Negative
		t.Unlabelled += from.Unlabelled
		if cohorts := m.other.young[from]; len(cohorts) > 0 {
			m.evidence.youngIn(t).merge(cohorts)
		}
		for _, money := range from.Money {
			m.addAmounts(tallyAmounts(moneyOf(t, money.Currency, money.Events)), tallyAmounts(money))
		}
	}
}

func (m merger) addAmounts(totals, amounts []*float64) {
	for i, amount := range amounts {
		m.money.sum(totals[i], *amount)
		m.money.lost[totals[i]] += m.lost[amount]
	}
}
