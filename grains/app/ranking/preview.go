package ranking

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The reasons of an [appv1.MissingItem].
const (
	reasonExcluded    = "excluded"
	reasonEarlierPage = "earlier_page"
	reasonNoSource    = "no_source"
	reasonNoSuchItem  = "no_such_item"
	reasonInvalidKey  = "invalid_key"
	reasonUnavailable = "unavailable"
	reasonDeleted     = "deleted"
	reasonDelisted    = "delisted"
	reasonBlocked     = "blocked"
	reasonPin         = "pin"
	reasonWhere       = "where"
	reasonAtMost      = "at_most"
	reasonCandidates  = "candidates"
	reasonScore       = "score"
)

// Preview returns the response to a request, and why its list lacks some keys.
func (req *Request) Preview(store Store, keys []string) (_ *appv1.Ranking, missing []*appv1.MissingItem) {
	w := rankings.Get().(*ranking)
	defer w.release()
	list := req.Respond(w.rank(req, store).Ranking)
	w.row[w.position] = int64(1)
	d := &diagnosis{ranking: w, conditions: w.Explainer()}
	for i, key := range keys {
		if plan.ShownIndex(list, plan.ItemHash(key)) < 0 && !slices.Contains(keys[:i], key) {
			missing = append(missing, d.explain(key))
		}
	}
	return list, missing
}

func (d *diagnosis) explain(key string) *appv1.MissingItem {
	c, named := d.search(key)
	m := d.findReasons(&c, named)
	if c.isUnknown() && (slices.Contains(m.Reasons, reasonNoSource) || slices.Contains(m.Reasons, reasonWhere)) {
		m.Reasons = slices.Insert(m.Reasons, 0, reasonNoSuchItem)
	}
	for _, reason := range m.Reasons {
		m.Causes = append(m.Causes, d.causes(&c, reason)...)
	}
	return m
}

func (c *candidate) isUnknown() bool {
	return slices.ContainsFunc(c.copies, func(c *Copy) bool { return c != nil && c.Unknown })
}

// findReasons loads a candidate if its key is valid. It also filters one without a source, because an item that is
// sold out may have left its source too.
func (w *ranking) findReasons(c *candidate, named bool) *appv1.MissingItem {
	m := &appv1.MissingItem{Key: c.key}
	switch {
	case c.excluded:
		m.Reasons = []string{reasonExcluded}
	case w.isOnEarlierPage(c.key):
		m.Reasons = []string{reasonEarlierPage}
	case !named && !w.lacksExclusions:
		m.Reasons = []string{reasonNoSource}
	}
	examined, reason := c.examined, reasonInvalidKey
	if len(w.readItems([]*candidate{c})) > 0 {
		reason = w.filter(c)
	}
	if reason != "" {
		note(&m.Reasons, reason)
	}
	if len(m.Reasons) > 0 {
		return m
	}
	scored := w.choiceOf(c)
	m.Score = scored.finiteScore()
	switch {
	case c.pin > 0:
		m.Reasons = []string{reasonPin}
	case !examined:
		m.Reasons = []string{reasonCandidates}
	case !w.fits(&scored):
		m.Reasons = []string{reasonAtMost}
	default:
		m.Reasons = []string{reasonScore}
	}
	return m
}

// search returns a copy of a candidate, for which it reads the sources to their end if necessary.
func (w *ranking) search(key string) (_ candidate, named bool) {
	for {
		if i, known := w.indexes[key]; known {
			return w.candidates[i], true
		}
		if !w.deepen() {
			return candidate{key: key}, false
		}
	}
}
