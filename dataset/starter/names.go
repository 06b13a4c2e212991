package starter

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/granary-dev/granary/dataset/tabular"
)

// maxNameBytes leaves room for the suffixes of features and tables.
const maxNameBytes = 48

// reserved has the words that CEL does not accept as names.
var reserved = strings.Fields("as break const continue else false for function if import in let loop namespace null " +
	"package return true var void while")

// names is the set of the names in use.
type names map[string]bool

// add returns the name, with a number if it is taken.
func (n names) add(name string) string {
	free := name
	for i := 2; n[free]; i++ {
		free = name + "_" + strconv.Itoa(i)
	}
	n[free] = true
	return free
}

// identifier returns text in snake case and ASCII, or the fallback if nothing remains.
func identifier(text, fallback string) string {
	ascii := strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Mn, r) {
			return -1
		} else if r > unicode.MaxASCII {
			return ' '
		}
		return r
	}, norm.NFKD.String(strings.ReplaceAll(text, "ß", "ss")))
	name := cmp.Or(strings.Join(tabular.Words(ascii), "_"), fallback)
	if name[0] <= '9' {
		name = fallback + "_" + name
	} else if slices.Contains(reserved, name) {
		name += "_"
	}
	return name[:min(len(name), maxNameBytes)]
}

// AppName returns a name for the app of a file.
func AppName(fileName string) string {
	stem, _, _ := strings.Cut(fileName, ".")
	return identifier(stem, "app")
}

func (d *Draft) assignNames() {
	d.App, d.Event, d.names = cmp.Or(d.choices.App, "app"), "event", names{}
	if d.amount != nil && d.amount.namesAmount() {
		d.Event = "payment"
	}
	roles := map[*column]string{d.id: "id", d.time: "at", d.label: "label", d.amount: "amount"}
	isCurrency := func(c *column) bool { return tabular.Normalize(c.title) == "currency" }
	if d.currency != nil && !slices.ContainsFunc(d.columns, isCurrency) {
		d.currency.title = "currency" // by this name, reports keep their totals apart
	}
	for _, c := range d.declared() {
		c.Field = d.names.add(identifier(c.title, cmp.Or(roles[c], "column")))
	}
	for _, c := range d.declared() {
		c.key = c.Field
		if c.placeholders != nil {
			c.key = d.names.add(c.Field + "_key")
		}
	}
	if c := d.keyless; c != nil {
		c.Field = d.names.add("stream")
		c.key = c.Field
	}
	if d.currency != nil {
		d.scale.field = d.names.add("scaled_" + d.amount.Field)
	}
	// Events, entities and labels name tables, and features refer to events and labels alike.
	tables := names{}
	if d.label != nil {
		tables[d.label.Field], tables[d.label.Field+"_label"] = true, true
	}
	d.Event = tables.add(identifier(d.choices.Event, d.Event))
	for _, e := range d.entities {
		e.name = tables.add(identifier(strings.TrimSuffix(e.Field, "_id"), "entity"))
	}
	for _, g := range d.groups {
		g.field = d.names.add(g.of.Field + "_" + g.group)
		g.name = tables.add(g.field)
	}
	if s := d.sides; s != nil {
		s.name, s.link = tables.add("party"), tables.add("link")
		s.pair, s.reverse = tables.add("pair"), tables.add("reverse")
	}
}
