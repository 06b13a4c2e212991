package lives

import (
	"cmp"
	"slices"
)

// claimOf returns the charge that an alias belongs to, or nil.
func (m *Model) claimOf(alias string) *Record {
	for _, c := range m.claims {
		if c.Alias == alias && c.Retracted == 0 && c.Erased == 0 {
			return c
		}
	}
	return nil
}

// newsOf returns the news of a payment in order of arrival, with those of the aliases whose claims a reader knows.
func (m *Model) newsOf(l label, p *Record, knows func(*Record) bool) []*Record {
	news := slices.Clone(m.news[p.ID])
	for _, c := range m.news[p.ID] {
		if c.Alias == "" || !l.aliased || !knows(c) {
			continue
		}
		news = append(news, c.erasedNews...)
		if c == m.claimOf(c.Alias) {
			news = append(news, m.news[c.Alias]...)
		}
	}
	slices.SortFunc(news, func(a, b *Record) int { return cmp.Compare(a.Arrived, b.Arrived) })
	return news
}

// eraseAliases erases the news that have reached some payments through aliases.
func (m *Model) eraseAliases(erased []*Record) {
	for _, c := range m.claims {
		isClaimed := func(p *Record) bool { return p.ID == c.Pay }
		if c != m.claimOf(c.Alias) || !slices.ContainsFunc(erased, isClaimed) {
			continue
		}
		c.erasedNews = m.news[c.Alias]
		delete(m.news, c.Alias)
		for _, n := range c.erasedNews {
			n.Erased = m.now
		}
	}
}
