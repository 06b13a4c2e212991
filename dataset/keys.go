package dataset

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

// ListKeyField is the field that has the keys of a list.
const ListKeyField = "key"

var (
	markup = lazyregexp.MustCompile(`(?i)<(?:!doctype|!--|\?xml|(?:html|head|body|title|meta|script)[\s>]|/\w+>)`)
	// printedHeader starts the table in which the CLI shows a named list.
	printedHeader = lazyregexp.MustCompile(`^KEY +VALUES$`)
	// Only the name of its column tells a prefix length from a count.
	prefixName   = lazyregexp.MustCompile(`(?i)mask|prefix|cidr|subnet|bits|len`)
	prefixLength = lazyregexp.MustCompile(`^/?\d{1,3}$`)
)

// KeyList describes the file of a block list or a named list. Without columns, the file has a key on each line and no
// header, unless the options name its columns.
type KeyList struct {
	// Aliases are usual names of the column with the keys, and Headers those that a first line without one must not be.
	Aliases, Headers []string
	// Columns are the fields besides the key.
	Columns []string
	// Addresses says that Take accepts only addresses, so a wrong column cannot pass for the keys.
	Addresses bool
	// SkipEmpty accepts rows without a key.
	SkipEmpty bool
	MaxKeys   int
	// Take gets each key with its row and the columns of Columns. It may mark the row as bad.
	Take func(key string, r *tabular.Row, columns []*tabular.Column)
}

// KeyCounts accounts for the rows of a list's file.
type KeyCounts struct {
	Table *tabular.Table
	// Keys counts those that were taken, and Patterns those of them that their publisher meant to cover subdomains.
	Keys, Patterns int
	// These rows gave no key.
	Bad, Comments, Empty, Filtered int
}

// keyReader is one pass over the file of a list.
type keyReader struct {
	KeyList
	KeyCounts
	options Options
	// suspect is the line of the latest row if that has only a total's label and numbers.
	suspect int
	// spare has the unused columns of a list of addresses.
	spare []*tabular.Column
}

// Read passes the bad rows to o.Reject. It fails if skipping rows is no remedy, as for an error page.
func (l KeyList) Read(ctx context.Context, in io.ReaderAt, o Options) (KeyCounts, error) {
	k := &keyReader{KeyList: l, options: o}
	err := k.open(ctx, in)
	if err != nil {
		return KeyCounts{}, err
	}
	for r, err := range k.Table.Rows() {
		if err == nil {
			err = k.readRow(r)
		}
		if err != nil {
			return KeyCounts{}, err
		}
	}
	if k.suspect > 0 && k.Keys > 1 {
		return KeyCounts{}, totalRowError(k.suspect)
	}
	return k.KeyCounts, nil
}

func (k *keyReader) open(ctx context.Context, in io.ReaderAt) (err error) {
	isColumn := func(name string) bool { return slices.Contains(k.Columns, name) }
	fields := []tabular.Field{{Name: ListKeyField, Aliases: slices.DeleteFunc(slices.Clone(k.Aliases), isColumn)}}
	for _, name := range k.Columns {
		fields = append(fields, tabular.Field{Name: name, Omittable: true})
	}
	o := &k.options.Options
	if len(k.Columns)+len(o.Map)+len(o.Columns) == 0 {
		o.Plain, o.Columns = true, []string{ListKeyField}
	}
	k.Table, err = tabular.Open(ctx, in, fields, *o)
	if err != nil {
		return err
	}
	if k.Addresses {
		k.spare = k.Table.Spare()
		return nil
	}
	if k.Table.Given(ListKeyField) || k.Table.Named(ListKeyField) != nil {
		return nil
	}
	candidates := []string{k.Table.Columns[0].Name}
	for _, c := range k.Table.Spare() {
		candidates = append(candidates, c.Name)
	}
	if len(candidates) > 1 {
		return fmt.Errorf("several columns could have the keys: %s; choose one with --map key=COLUMN",
			tabular.List(candidates))
	}
	return nil
}

func (k *keyReader) readRow(r *tabular.Row) error {
	text, first := cmp.Or(r.Cells...), k.Keys+k.Bad == 0
	switch plain := k.options.Plain; {
	case plain && len(r.Cells) == 1 && k.isComment(text, first):
		k.Comments++
		return nil
	case (k.Table.Lines || first) && strings.Contains(text, "<") && markup.MatchString(text) && text[0] != '"',
		plain && first && plan.IsErrorText(text):
		return fmt.Errorf("line %d looks like a web page or an error message; download the file again, or if "+
			"that is a key, put quotes around it", r.Line)
	case plain && first && printedHeader.MatchString(text):
		return fmt.Errorf("line %d starts a printed table; save the rows with -o json instead", r.Line)
	case !k.Table.Lines:
		return k.readKey(r)
	}
	keys, ok := keysOfLine(text, cmp.Or(k.options.Delimiter, ",")+";|")
	switch {
	case dnsRule.MatchString(text):
		r.Fail(k.Table.Columns[0], "is a rule for a DNS server; use a file with only the domains, or a hosts file")
		return k.reject(r)
	case !ok:
		r.Fail(k.Table.Columns[0], "has several values or a comment; if it is one key, put quotes around it")
		return k.reject(r)
	case len(keys) == 0:
		k.Empty++
	case strings.HasPrefix(text, "||"), strings.HasPrefix(text, "*."):
		k.Patterns++
	}
	for _, key := range keys {
		r.Cells[0], r.Err = key, nil
		err := k.readKey(r)
		if err != nil {
			return err
		}
	}
	return nil
}

func (k *keyReader) readKey(r *tabular.Row) error {
	c := k.Table.Columns[0]
	selected := r.Err == nil && k.Table.Where.Matches(r)
	switch {
	case r.Err != nil:
		return k.reject(r)
	case !selected:
		k.Filtered++
		return nil
	case k.SkipEmpty && r.MissingText(c), k.options.Plain && cmp.Or(r.Cells...) == "":
		k.Empty++
		return nil
	}
	key := r.Text(c)
	if r.MissingText(c) || !r.Missing(c) { // NA is also a country
		key = r.ID(c, maxKeyBytes)
	}
	k.checkRange(r, key)
	switch {
	case r.Err != nil:
	case k.isHeader(key):
		r.Fail(c, "looks like a header; if so, pass --map key=%s, and otherwise --columns key", tabular.Quote(key))
	case k.isTotal(r, key):
		return totalRowError(r.Line)
	case k.Keys == k.MaxKeys:
		return fmt.Errorf("the file has more than %d keys", k.MaxKeys)
	default:
		k.Take(strings.Clone(key), r, k.Table.Columns[1:])
	}
	if r.Err != nil {
		return k.reject(r)
	}
	k.Keys++
	return nil
}

// checkRange refuses a range whose end or mask is in another column, because the key would cover only one address.
func (k *keyReader) checkRange(r *tabular.Row, key string) {
	if r.Err != nil || strings.Contains(key, "/") {
		return
	}
	for _, c := range k.spare {
		probe := *r // an unused column need not be valid text
		text := probe.Text(c)
		if isAddress(text) || prefixLength.MatchString(text) && prefixName.MatchString(c.Name) {
			r.NeedOption(c, "may be the end or mask of a range; write the keys as in 203.0.113.0/24, or pass --ignore %s",
				tabular.Quote(c.Name))
			return
		}
	}
}

// isComment also accepts the header "key". Outside a text, "#" is no syntax, so only a plain comment counts.
func (k *keyReader) isComment(text string, first bool) bool {
	if !k.Table.Lines {
		return strings.HasPrefix(text, "# ")
	}
	return first && text == ListKeyField || isCommentLine(text, k.Addresses)
}

func (k *keyReader) isHeader(key string) bool {
	same := func(name string) bool { return tabular.Normalize(name) == tabular.Normalize(key) }
	return k.options.Plain && k.Keys+k.Bad == 0 && slices.ContainsFunc(k.Headers, same)
}

func (k *keyReader) reject(r *tabular.Row) error {
	if r.Err.NeedsOption || k.options.Reject == nil {
		return r.Err
	}
	k.Bad++
	return k.options.Reject(r.Err)
}

func totalRowError(line int) error {
	return fmt.Errorf("line %d looks like a total row; delete it, or if it has a key, make it the first row", line)
}

// isTotal recognizes the total rows of a list. A label alone does not suffice, because a shop can be named Total.
func (k *keyReader) isTotal(r *tabular.Row, key string) bool {
	isOtherText := func(cell string) bool { return cell != "" && cell != key && !tabular.IsNumber(cell) }
	k.suspect = 0
	if tabular.IsTotalLabel(key) && !slices.ContainsFunc(r.Cells, isOtherText) {
		k.suspect = r.Line
	}
	return k.Keys > 1 && r.IsLabelledSum(nil) || key == strconv.Itoa(k.Keys) && r.HasTotalLabel()
}
