package starter

import "slices"

// minEvidence is the number of rows that a pattern needs to be more than chance.
const minEvidence = 10

// revealsLabel reports whether a column's values alone nearly give the label away. That is typical of what is recorded
// after the outcome, such as the date of a chargeback, and a live event would not have it.
func (c *column) revealsLabel() bool {
	all := tally{c.present.rows + c.missing.rows, c.present.positives + c.missing.positives}
	without := func(part tally) tally { return tally{all.rows - part.rows, all.positives - part.positives} }
	// The groups reveal the label if those that have hardly any negatives hold half of the positives.
	reveal := func(groups ...tally) bool {
		found := 0
		for _, g := range groups {
			if g.positives >= 3 && g.rows-g.positives <= min(g.rows, all.rows-all.positives)/50 {
				found += g.positives
			}
		}
		return found >= min(minEvidence, all.positives) && 2*found >= all.positives && found > 0
	}
	if all.rows-all.positives < minEvidence {
		return false
	}
	var values []tally
	if len(c.counted) < maxCounted {
		for _, t := range c.counted {
			values = append(values, *t)
		}
	}
	// The usual value of the negatives may be a placeholder such as "none", beside any number of others.
	usual := c.zero
	for _, t := range c.counted {
		if 2*(t.rows-t.positives) > all.rows-all.positives {
			usual = *t
		}
	}
	no, yes := c.numbers[0], c.numbers[1]
	return reveal(append(values, c.missing)...) || reveal(c.present) || reveal(without(usual)) ||
		c.isNumber() && min(no.n, yes.n) >= minEvidence && (no.high < yes.low || yes.high < no.low)
}

// namesOutcome reports whether a column is named like a label or its details.
func (c *column) namesOutcome() bool {
	return slices.ContainsFunc(c.words, func(word string) bool { return outcomeWord.MatchString(word) })
}
