package starter

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
)

// The types of fields.
const (
	typeBool   = "bool"
	typeInt    = "int"
	typeDouble = "double"
	typeTime   = "time"
	typeString = "string"
)

const (
	// maxCounted and maxSampled bound the memory of a column.
	maxCounted = 256
	maxSampled = 4096
	// A column keeps its type if one value in tolerance is bad, so that a typing error is reported as a bad row.
	tolerance = 100
	// maxMisses is the number of bad values beyond that after which a type is no longer tried.
	maxMisses = 100
)

// tally counts rows, and those of them whose label is true.
type tally struct{ rows, positives int }

func (t *tally) add(positive bool) {
	if t.rows++; positive {
		t.positives++
	}
}

// span is the range of some numbers.
type span struct {
	n         int
	low, high float64
}

func (s *span) add(x float64) {
	if s.n++; s.n == 1 {
		s.low, s.high = x, x
	}
	s.low, s.high = min(s.low, x), max(s.high, x)
}

// column is a column of the file, with a summary of its values.
type column struct {
	*tabular.Column
	// title is the part of its name that tells what it holds.
	title string
	words []string
	// from has the paths of its field, or nil if that is read by its name.
	from []string
	// typ is the type of its field. chosen means that the user has given it a type or a role.
	typ    string
	chosen bool
	// widened replaces typ in the app file, unless it is empty.
	widened string
	// numericKey means that its numbers are taken for ids, although its name does not say so.
	numericKey bool
	// numericCode means that its numbers are taken for categories.
	numericCode bool
	// placeholders has the values that stand for no key, in CEL, and key names the field without them.
	placeholders []string
	key          string
	// omitted is the reason why it is no field, and unwanted a reason that applies unless the user chooses it.
	omitted, unwanted string

	missing, present, zero tally
	// These count the values that are not of a type.
	notBool, notNumber, notTime int
	notFormat                   [len(formats)]int
	// notKey counts the values that an import refuses as keys, and prose those with line breaks or of great length.
	notKey, prose int
	// rounded counts the values that a spreadsheet has rounded.
	rounded int
	// nulls has the words that its cells have for a missing value, and whether each may also be a text.
	nulls map[string]bool
	// timeProblem says why the first value that is no time is none.
	timeProblem *tabular.RowError
	// fractional, padded and composite mean that some value is like 1.5, 007 and {"a": 1}.
	fractional, padded, composite bool
	bytes                         int
	// decimals means that some number is written like 5.00, which pandas does not do to an id.
	decimals bool
	// piped and objects mean that some value is like a|b and [{"a": 1}].
	piped, objects bool
	// numbers has the range of the values by label, and timeSum the sum of the times.
	numbers [2]span
	timeSum float64
	// counted has the first different values, by hash. A frequent value is almost certainly among them.
	counted map[uint64]*tally
	// examples has the short ones among those values.
	examples []string
	// suspects counts the values that may be placeholders.
	suspects map[string]int
	// marks has currencies that are written beside its numbers.
	marks []string
	// sampled counts the values whose hash starts with level zero bits.
	sampled map[uint64]int
	level   int
	// integers has the sampled values, while all are whole numbers.
	integers map[uint64]float64
}

func newColumn(c *tabular.Column) *column {
	return &column{Column: c, title: c.Name, words: wordsOf(c.Name), counted: map[uint64]*tally{},
		sampled: map[uint64]int{}, integers: map[uint64]float64{}, suspects: map[string]int{},
		nulls: map[string]bool{}}
}

// profile summarizes the columns in one pass. It skips bad rows, which the second pass reports.
func profile(t *tabular.Table, columns []*column, label *column) error {
	rows := 0
	var bad *tabular.RowError
	for r, err := range t.Rows() {
		if err != nil {
			return err
		} else if r.CheckTotal() || r.Err != nil || !t.Where.Matches(r) {
			bad = cmp.Or(bad, r.Err)
			continue
		}
		rows++
		positive := label != nil && r.Bool(label.Column)
		for _, c := range columns {
			c.add(r, positive)
		}
	}
	switch {
	case rows == 0 && bad != nil:
		return fmt.Errorf("found no valid row: %w", bad)
	case rows == 0:
		return errors.New("found no rows to examine; check --where, --delimiter and --columns")
	case label == nil:
	case label.notBool > 0 && !label.fits(label.notBool):
		return fmt.Errorf("the label %q has values other than 1, 0, true, false, yes and no; convert them, or name the "+
			"words for an unknown label with --null", label.Name)
	case label.present.positives == 0:
		return fmt.Errorf("the label %q is never true, so a model has nothing to learn; omit --label", label.Name)
	}
	return nil
}

func (c *column) add(r *tabular.Row, positive bool) {
	text := r.Text(c.Column)
	if r.Missing(c.Column) {
		c.addSuspect(text) // a live event would have it as text
		c.missing.add(positive)
		if !r.MissingText(c.Column) { // such as None, which may also be a value
			c.notKey++
		}
		if _, known := c.nulls[text]; !known && text != "" {
			c.nulls[strings.Clone(text)] = !r.MissingText(c.Column)
		}
		return
	}
	c.present.add(positive)
	known := len(c.counted)
	c.count(xxhash.Sum64String(text), positive)
	if len(c.counted) > known && len(text) <= maxKeyBytes {
		c.examples = append(c.examples, strings.Clone(text))
	}
	if mayBePlaceholder(text) {
		c.addSuspect(text)
	}
	c.bytes += len(text)
	c.composite = c.composite || text[0] == '{' || text[0] == '['
	c.piped = c.piped || strings.Contains(text, "|")
	c.objects = c.objects || c.composite && strings.Contains(text, "{")

	c.try(r, &c.notBool, func() { r.Bool(c.Column) })
	c.try(r, &c.notNumber, func() { c.addNumber(r, text, positive) })
	c.addTime(r)
	if c.notNumber > 0 {
		c.try(r, &c.notKey, func() { r.ID(c.Column, plan.MaxIDBytes) })
	}
	if r.IsRounded(c.Column) {
		c.rounded++
	}
	if !plan.ValidID(text) {
		c.prose++
	}
	for i := range formats {
		if c.notFormat[i] > maxMisses+c.present.rows/10 || !formats[i].matches(text) {
			c.notFormat[i]++
		}
	}
}

// try counts a value that does not parse. One that only needs an option does parse: the second pass asks for it.
func (c *column) try(r *tabular.Row, misses *int, parse func()) {
	if r.Err = nil; *misses > maxMisses+c.present.rows/tolerance {
		*misses++
	} else if parse(); r.Err != nil && !r.Err.NeedsOption {
		*misses++
	}
}

// addTime tries longer than [column.try], because the rows of a day with an invalid date follow each other.
func (c *column) addTime(r *tabular.Row) {
	r.Err = nil
	if c.notTime > maxMisses+c.present.rows/tolerance && (c.notTime > 100*maxMisses || !c.namesTime()) {
		c.notTime++
		return
	}
	at := r.Time(c.Column)
	if r.Err != nil && !r.Err.NeedsOption {
		c.notTime++
		c.timeProblem = cmp.Or(c.timeProblem, r.Err)
		return
	}
	c.timeSum += float64(at.Unix())
}

func (c *column) addNumber(r *tabular.Row, text string, positive bool) {
	number := r.Number(c.Column)
	x, err := strconv.ParseFloat(number, 64)
	if r.Err != nil {
		c.fractional = c.fractional || r.Err.NeedsOption
		return
	}
	c.fractional = c.fractional || err != nil || x != math.Trunc(x) || math.Abs(x) >= math.MaxInt64
	c.decimals = c.decimals || strings.HasSuffix(number, "00") && strings.Contains(number, ".")
	c.padded = c.padded || len(text) > 1 && text[0] == '0' && strings.Trim(text, "0123456789") == ""
	if hash := xxhash.Sum64String(text); !c.fractional && c.sampled[hash] == 1 {
		c.integers[hash] = x
	}
	if len(text) > len(number) {
		c.addMark(r)
	}
	if x == 0 {
		c.zero.add(positive)
	}
	if positive {
		c.numbers[1].add(x)
	} else {
		c.numbers[0].add(x)
	}
}

func (c *column) count(hash uint64, positive bool) {
	if c.counted[hash] == nil && len(c.counted) < maxCounted {
		c.counted[hash] = &tally{}
	}
	if t := c.counted[hash]; t != nil {
		t.add(positive)
	}
	if hash <= math.MaxUint64>>c.level {
		c.sampled[hash]++
	}
	if len(c.sampled) > maxSampled {
		c.level++
		maps.DeleteFunc(c.sampled, func(hash uint64, _ int) bool { return hash > math.MaxUint64>>c.level })
		maps.DeleteFunc(c.integers, func(hash uint64, _ float64) bool { return c.sampled[hash] == 0 })
	}
}

func (c *column) fits(misses int) bool {
	return misses < c.present.rows && misses <= max(c.present.rows/tolerance, min(1, c.present.rows/10))
}

// isFew reports whether some rows are few enough to be skipped as bad.
func (c *column) isFew(rows int) bool { return c.present.rows > 0 && 10*rows <= c.present.rows }

func (c *column) meanTime() float64 { return c.timeSum / float64(max(1, c.present.rows-c.notTime)) }

// distinct estimates the number of different values.
func (c *column) distinct() int { return len(c.sampled) << c.level }

// complete reports whether nearly every row has a value.
func (c *column) complete() bool { return c.missing.rows == 0 || c.fits(c.missing.rows) }

// unique reports whether nearly every row has a value of its own. Files repeat a few rows.
func (c *column) unique() bool {
	rows := 0
	for _, n := range c.sampled {
		rows += n
	}
	return rows-len(c.sampled) <= rows/tolerance && c.mostFrequent() <= 3
}

// mostFrequent returns the number of rows with the most frequent value.
func (c *column) mostFrequent() (rows int) {
	for _, t := range c.counted {
		rows = max(rows, t.rows)
	}
	return rows
}

// span returns the range of all numbers.
func (c *column) span() (all span) {
	for _, s := range c.numbers {
		if s.n > 0 {
			all.add(s.low)
			all.add(s.high)
		}
	}
	return all
}

// numbersRows reports whether the values are consecutive, as in the index that pandas writes.
func (c *column) numbersRows() bool {
	s := c.span()
	return c.notNumber == 0 && !c.fractional && c.present.rows >= 10 && c.unique() &&
		s.high-s.low+1 == float64(c.present.rows)
}

// inferType uses the name where values are ambiguous: a number may be a time or a code.
func (c *column) inferType() string {
	number := c.fits(c.notNumber)
	switch {
	case c.fits(c.notTime) && !number, c.namesTime() && c.isFew(c.notTime):
		return typeTime
	case c.isUsual("time") && !number && c.notTime < c.present.rows: // its bad rows must not pass for new events
		return typeTime
	case c.notBool == 0 && !c.namesCode():
		return typeBool
	case number && c.fractional && !c.namesCode():
		return typeDouble
	case number && !c.padded && !c.namesCode():
		return typeInt
	}
	return typeString
}

func (c *column) isNumber() bool { return c.typ == typeInt || c.typ == typeDouble }
