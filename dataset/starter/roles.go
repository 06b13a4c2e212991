package starter

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
)

const (
	// maxDetected limits the detected entities, because each adds a read to a decision.
	maxDetected = 4
	// maxFields leaves room for the features among a model's inputs.
	maxFields = 128
	// minKeys tells a key with an unknown name from a category, and maxKeyBytes from free text.
	minKeys     = 50
	maxKeyBytes = 80
	// minDateNumber tells a date such as 260901 from a year or a count.
	minDateNumber = 10000
)

// entity is a column whose values have features.
type entity struct {
	*column
	name string
	// category marks a column with few values, whose entity only tells how they differ in risk.
	category bool
}

// busy reports whether one key has so many of the events that it could become a bottleneck.
func (e *entity) busy() bool { return e.category || e.mostFrequent() >= max(1000, e.present.rows/10) }

// listColumns finds the columns, and those that the user has named.
func (d *Draft) listColumns(t *tabular.Table) (err error) {
	for _, c := range t.Spare() {
		d.columns = append(d.columns, newColumn(c))
		if found := t.Named(c.Name); found == nil || !found.Is(c) {
			d.columns[len(d.columns)-1].omitted = "another column has the same name"
		} else if t.IsBinary(c) {
			d.columns[len(d.columns)-1].unwanted = "binary data"
		}
	}
	d.describeNested(t)
	choose := func(flag string, name *string, typ string) *column {
		if name == nil || *name == "" {
			return nil
		}
		found := t.Named(*name)
		if found == nil {
			err = cmp.Or(err, fmt.Errorf("%s %q matches no column, or several; found: %s", flag, excerpt.Of(*name),
				tabular.List(t.Header)))
			return nil
		}
		c := d.columnOf(t, found)
		if c.chosen {
			err = cmp.Or(err, fmt.Errorf("%s %q names a column that another flag names too", flag, excerpt.Of(*name)))
		}
		c.chosen, c.typ = true, typ
		return c
	}
	o := d.choices
	d.label, d.id = choose("--label", &o.Label, typeBool), choose("--id", o.ID, typeString)
	d.time, d.amount = choose("--time", o.Time, typeTime), choose("--amount", o.Amount, typeDouble)
	chooseKeys := func(flag string, names []string) {
		for _, name := range names {
			c := choose(flag, &name, typeString)
			if c != nil {
				d.entities = append(d.entities, &entity{column: c})
			}
		}
	}
	chooseKeys("--roles", o.Roles)
	if len(d.entities) == 2 {
		d.sides = &sides{first: d.entities[0], second: d.entities[1]}
	}
	chooseKeys("--entity", o.Entities)
	for _, name := range slices.Sorted(maps.Keys(o.Types)) {
		choose("--type", &name, o.Types[name])
	}
	if joined := t.Find(tabular.Field{Time: true}); o.Time == nil && joined != nil && len(t.Parts(joined)) > 1 {
		d.time = d.columnOf(t, joined)
		d.time.typ = typeTime
	}
	return err
}

// columnOf returns a listed column. One that joins others replaces them.
func (d *Draft) columnOf(t *tabular.Table, c *tabular.Column) *column {
	if i := slices.IndexFunc(d.columns, func(listed *column) bool { return listed.Is(c) }); i >= 0 {
		return d.columns[i]
	}
	isPart := func(listed *column) bool { return slices.ContainsFunc(t.Parts(c), listed.Is) }
	d.columns = append([]*column{newColumn(c)}, slices.DeleteFunc(d.columns, isPart)...)
	return d.columns[0]
}

// checkHeader refuses a file whose first row is data, because roles are found by name.
func checkHeader(t *tabular.Table) error {
	values := tabular.CountValues(t.Header)
	numbered := slices.Equal(t.Header[:min(3, len(t.Header))], []string{"0", "1", "2"}) // by pandas
	if values < 2 || 4*values < len(t.Header) || numbered || t.IsJSON() {
		return nil
	}
	return fmt.Errorf("the file seems to have no header, because it starts with %s; name its columns with --columns",
		tabular.List(t.Header))
}

// assignRoles completes the user's choices from the profile.
func (d *Draft) assignRoles(t *tabular.Table) error {
	d.omitSecrets()
	for _, c := range d.columns {
		c.typ = cmp.Or(c.typ, c.inferType())
		if !c.chosen && c != d.time {
			c.omitted = cmp.Or(c.omitted, c.unwanted, d.unusable(c))
		}
		switch {
		case c.chosen:
		case c.isNumericKey():
			c.typ, c.numericKey = typeString, true
		case c.isNumericCode():
			c.typ, c.numericCode = typeString, true
		}
	}
	if d.choices.ID == nil {
		d.id = d.best(idRank)
	}
	if d.choices.Time == nil && d.time == nil {
		d.time = d.best(d.timeRank)
		if err := d.checkTime(d.time, "--time "); err != nil {
			return err
		}
	}
	if d.choices.Amount == nil {
		d.amount = d.best(amountRank)
	}
	if len(d.entities) == 0 {
		d.detectEntities()
		d.detectSides()
	}
	if err := d.checkCardKey(); err != nil {
		return err
	}
	if len(d.entities) == 0 && cmp.Or(d.time, d.amount, d.label) == nil {
		return errors.New("no column looks like a key, a time or an amount; pass --entity COLUMN")
	} else if len(d.entities) == 0 {
		d.keyless = newColumn(&tabular.Column{})
		d.entities = []*entity{{column: d.keyless}}
		d.warn("no column looks like a key, such as a user or a card, so all events share one; --entity names a column")
	}
	if d.id != nil {
		d.id.typ = typeString
	}
	if d.amount != nil {
		d.amount.typ = typeDouble // later events may have fractions
	}
	if err := d.detectCurrency(t); err != nil {
		return err
	}
	d.omitRest()
	if !d.entities[0].chosen {
		d.detectGroups()
	}
	d.detectPlaceholders()
	return nil
}

// unusable returns the reason why a column can have no role, or "".
func (d *Draft) unusable(c *column) string {
	switch {
	case c.present.rows == 0:
		return "empty"
	case c.composite:
		return "not a single value"
	case !c.isFew(c.rounded) && (c.endsWith(codeWords) || c.kind() != unknown):
		d.warn("%q holds %s, so the app leaves it out; export the column as text, or if its ids really end in zeros, "+
			"name it with --id, --entity or --type", excerpt.Of(c.Name), roundedIDs)
		return roundedIDs
	case c.namesOutcome() && d.label == nil:
		return "named like an outcome; --label learns one"
	case c.namesOutcome():
		return "may leak the label, judging by its name"
	// A currency, a few accounts or the largest amounts may well have all the positives.
	case c.complete() && c.holdsCurrencies():
	case d.label != nil && c.kind() == unknown && !c.isUsual("amount") && !c.isUsual("id") && c.revealsLabel():
		return "leaks the label, judging by its values"
	}
	return ""
}

// free returns the columns that are usable and have no role.
func (d *Draft) free() []*column {
	return slices.DeleteFunc(d.declared(), func(c *column) bool {
		return c.chosen || c == d.id || c == d.time || c == d.amount || c == d.currency ||
			slices.ContainsFunc(d.entities, func(e *entity) bool { return e.column == c })
	})
}

// best returns the first free column with the highest rank, or nil if none has a positive one.
func (d *Draft) best(rank func(*column) float64) (best *column) {
	highest := 0.0
	for _, c := range d.free() {
		if r := rank(c); r > highest {
			best, highest = c, r
		}
	}
	return best
}

func idRank(c *column) float64 {
	switch {
	case c.isProse(), c.format() != nil && !c.endsWith(idWords), c.namesSide():
	case len(c.subject()) == 1 && c.isOf(productWords): // a few orders may each have another product
	case !c.complete() || !c.unique() || c.kind() != unknown || c.typ != typeString && c.typ != typeInt:
	case c.isUsual("id"):
		return 3
	case c.endsWith(codeWords):
		return 2
	case c.numbersRows(), c.typ == typeString && c.present.rows >= minKeys && c.isShort():
		return 1
	}
	return 0
}

// timeRank goes by names, and then avoids times that are much older than others, such as those of a birth or a sign-up.
// Among equals the first column wins, because exports list the steps of an order as they happen.
func (d *Draft) timeRank(c *column) float64 {
	const maxAge = 30 * 24 * 3600
	isLater := func(other *column) bool {
		return other.typ == typeTime && other.complete() && !other.hasWord(otherTimeWords) &&
			other.meanTime() > c.meanTime()+maxAge
	}
	switch {
	case c.typ != typeTime || !c.isFew(c.missing.rows):
		return 0
	case c.isUsual("time"):
		return 1e3 + float64(c.distinct())
	}
	rank := float64(1 + 4*timeNameRank(c))
	if !slices.ContainsFunc(d.columns, isLater) {
		rank += 2
	}
	if c.complete() {
		rank++
	}
	return rank
}

// timeNameRank says how much a name is like that of the event time. It is 0 for a later step.
func timeNameRank(c *column) int {
	switch {
	case c.isUsual("time"):
		return 3
	case c.hasWord(otherTimeWords):
		return 0
	case c.hasWord(eventWords):
		return 2
	}
	return 1
}

// checkTime refuses to pass over a column with a better name than the one taken, which may be nil, because it has gaps
// or needs a flag. All events would get a wrong time.
func (d *Draft) checkTime(taken *column, flag string) error {
	for _, c := range d.columns {
		if c.chosen || c.omitted != "" || timeNameRank(c) == 0 || taken != nil && timeNameRank(c) <= timeNameRank(taken) {
			continue
		}
		name, times := excerpt.Of(c.Name), c.present.rows-c.notTime
		isDate := c.hasWord([]string{"date", "datetime", "created", "timestamp"}) || c.endsWith([]string{"at"})
		switch {
		case times > 0 && (c.typ == typeTime || isDate) && (taken != nil || timeNameRank(c) > 1):
			return fmt.Errorf("%q has no time in %d of %d rows; fill them in, or skip them with %s%s --rejects FILE, or "+
				"choose another column with %[4]sCOLUMN", name, c.missing.rows+c.notTime, c.missing.rows+c.present.rows,
				flag, tabular.Quote(c.Name))
		case times == 0 && isDate && c.fits(c.notNumber) && c.span().low >= minDateNumber:
			return fmt.Errorf("%w; or choose another column with %sCOLUMN", c.timeProblem, flag)
		}
	}
	return nil
}

func amountRank(c *column) float64 {
	switch {
	case !c.isNumber():
	case c.isUsual("amount"):
		return 4
	case c.hasWord(sumWords) && !c.hasWord(unitWords) && !c.endsWith(moneyWords):
		return 3
	case c.namesAmount():
		return 2
	case c.typ == typeDouble && c.span().low >= 0 && !c.namesTime() && !c.hasWord([]string{"balance", "saldo"}):
		return 1
	}
	return 0
}

func (c *column) isShort() bool { return c.bytes <= maxKeyBytes*c.present.rows }

// isProse reports whether a column has texts that cannot be keys. In one that is named like a key, a few are bad rows.
func (c *column) isProse() bool {
	return c.prose > 0 && !(c.fits(c.prose) && (c.kind() != unknown || c.endsWith(idWords)))
}

// keyRank orders the candidates for entities. It is 0 for a column that is none.
func keyRank(c *column) float64 {
	switch k := c.kind(); {
	case c.typ != typeString || !c.isShort() || c.isProse():
	case k == counterpart && c.unique() && c.endsWith(idWords): // the merchant's reference for the payment
	case k != unknown && c.endsWith([]string{"name"}): // two customers can have one name
		return float64(2+unknown-k) - 0.5
	case k != unknown:
		return float64(2 + unknown - k)
	case c.format() != nil, c.namesSide():
		return 2
	case c.unique(), c.isOf(periodWords):
	case c.endsWith(idWords), productRank(c) > 0:
		return 2
	case c.distinct() >= minKeys && (!c.endsWith(codeWords) || c.endsWith(numberWords)):
		return 1
	}
	return 0
}

// lastResortRank prefers the most values among those that repeat.
func lastResortRank(c *column) float64 {
	switch {
	case c.unique(), !c.isShort(), c.isProse(), c.isOf(periodWords), c.holdsCurrencies():
	case c.typ == typeString, c.typ == typeInt && !c.namesQuantity() && !c.namesTime():
		return float64(c.distinct())
	}
	return 0
}

func categoryRank(c *column) float64 {
	n := c.distinct()
	if c.typ == typeString && c.isShort() && c.notKey == 0 && n > 1 && n < maxCounted && n*minEvidence <= c.present.rows {
		return float64(n)
	}
	return 0
}

func codeRank(c *column) float64 {
	if !c.numericCode {
		return 0
	}
	return categoryRank(c)
}

// detectEntities puts the entity that decides first, and then the one that most likely is shared.
func (d *Draft) detectEntities() {
	add := func(ranks ...func(*column) float64) {
		for _, rank := range ranks {
			if c := d.best(rank); c != nil {
				c.typ, d.entities = typeString, append(d.entities, &entity{column: c})
				return
			}
		}
	}
	only := func(wanted func(*column) bool) func(*column) float64 {
		return func(c *column) float64 {
			isSame := func(e *entity) bool { return slices.Equal(e.subject(), c.subject()) }
			if !wanted(c) || slices.ContainsFunc(d.entities, isSame) {
				return 0
			}
			return keyRank(c)
		}
	}
	mostKeys := func(c *column) float64 { return min(1, keyRank(c)) * float64(c.distinct()) }
	isNamed := func(c *column) bool { return c.kind() != unknown }
	add(only(func(c *column) bool { return isNamed(c) && c.complete() }), only(isNamed), mostKeys, lastResortRank)
	add(only(func(c *column) bool { return c.kind() == counterpart && c.distinct() > 1 }))
	for range maxDetected - len(d.entities) {
		add(only(func(c *column) bool { return c.distinct() > 1 }))
	}
	// A model takes no text, so it learns from a code only through an entity.
	for _, rank := range []func(*column) float64{categoryRank, codeRank, codeRank} {
		if c := d.best(rank); c != nil && d.label != nil {
			d.entities = append(d.entities, &entity{column: c, category: true})
		}
	}
}

// maxFeatures bounds the inputs that the template adds to the fields. Each role has the features of both.
func (d *Draft) maxFeatures() int {
	n := 52 + 8*len(d.entities)
	if d.sides != nil {
		n += 50 + len(d.entities)
	}
	return n
}

// omitRest leaves out what would mislead a model, and lists all omissions.
func (d *Draft) omitRest() {
	room, otherTimes := min(maxFields, spec.MaxLearntInputs-d.maxFeatures()), false
	for _, c := range d.free() {
		switch {
		case c.numbersRows():
			c.omitted = "a row number"
		case c.typ == typeTime, c.isNumber() && c.isUsual("time"):
			c.omitted, otherTimes = "not the event time", true
		case room <= 0:
			c.omitted = "too many columns"
		default:
			room--
		}
	}
	for _, c := range d.columns {
		if c.omitted != "" && c.omitted != hasMembers {
			d.Omitted = append(d.Omitted, Omission{c.Name, c.omitted})
		}
	}
	if d.id == nil {
		d.warn("no column is a unique id, so a repeated event counts twice; --id names one")
	}
	if d.time == nil {
		d.warn("no column is the event time, so all rows get the time of the import; --time " +
			"names one")
	} else if otherTimes && !d.time.chosen && !d.time.isUsual("time") {
		d.warn("of several times, %q is taken as the event time; --time names another",
			excerpt.Of(d.time.Name))
	}
	d.explainUnreadTime()
	if d.id == nil && d.amount != nil && !d.amount.complete() {
		d.warn("%q is missing in %d of the rows; if those are further lines of an order, pass --where %s",
			excerpt.Of(d.amount.Name), d.amount.missing.rows, tabular.Quote(d.amount.Name+"!="))
	}
	if key := d.entities[0]; key.missing.rows > 0 {
		d.warn("%q decides, but is missing in %d of the rows; --entity names another",
			excerpt.Of(key.Name), key.missing.rows)
	}
}

// explainUnreadTime says what keeps a column that is named like the event time from being it.
func (d *Draft) explainUnreadTime() {
	if d.choices.Time != nil || d.time != nil && d.time.isUsual("time") {
		return
	}
	for _, c := range d.columns {
		named := c.isUsual("time") || d.time == nil && c.namesTime()
		switch {
		case !named || c.chosen || c.composite || c.present.rows == 0:
			continue
		case c.typ == typeTime && !c.isFew(c.missing.rows):
			d.warn("%q is not the event time, because it is missing in %d of the rows",
				excerpt.Of(c.Name), c.missing.rows)
		case c.typ != typeTime && c.timeProblem != nil:
			d.warn("%q is not read as the event time: %v", excerpt.Of(c.Name),
				c.timeProblem)
		}
	}
}
