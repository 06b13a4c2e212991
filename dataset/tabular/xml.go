package tabular

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

// merchantSpace ends the namespace of Google Merchant, whose elements win over those of RSS and Atom.
const merchantSpace = "base.google.com/ns/1.0"

var (
	xmlFeed = lazyregexp.MustCompile(`(?s)^\s*(<\?.*?\?>\s*|<!--.*?-->\s*)*<(rss|feed)[\s>]`)

	errXMLTooLong = errors.New("an element is longer than 1 MiB")
)

// xmlCell is a child of an RSS item or an Atom entry.
type xmlCell struct {
	XMLName xml.Name
	Text    string `xml:",chardata"`
	Href    string `xml:"href,attr"`
}

// OmitsEmpty reports whether the format leaves out missing values, so that a column without any is absent.
func (t *Table) OmitsEmpty() bool { return t.isJSON || t.isXML }

// openXML reads the whole file, because an element may first appear in any item.
func (t Table) openXML(text source) (*Table, error) {
	index := map[string]int{}
	err := t.xmlItems(text, func(_ int, cells []xmlCell) bool {
		for _, c := range cells {
			if _, known := index[c.XMLName.Local]; !known {
				index[c.XMLName.Local] = len(t.Header)
				t.Header = append(t.Header, c.XMLName.Local)
			}
		}
		return len(t.Header) <= maxColumns
	})
	switch {
	case err != nil:
		return nil, err
	case len(t.Header) > maxColumns:
		return nil, errors.New("more than 16,384 distinct element names; remove unused ones")
	case len(t.Header) == 0:
		return nil, errEmpty
	}
	t.isXML = true
	t.read = func(yield func(*Row) bool) error {
		r := t.newTypedRow()
		return t.xmlItems(text, func(line int, cells []xmlCell) bool {
			r.reset(max(line, r.Line+1))
			for _, c := range cells {
				if i, known := index[c.XMLName.Local]; known && r.Cells[i] == "" {
					r.Cells[i] = strings.TrimSpace(c.Text + c.Href)
				}
			}
			return yield(r)
		})
	}
	return t.bind()
}

// xmlItems makes one pass over the items. The cells of Google Merchant come first.
func (t *Table) xmlItems(text source, yield func(line int, cells []xmlCell) bool) error {
	in, err := t.decode(text)
	if err != nil {
		return err
	}
	limited := &io.LimitedReader{R: in}
	d := xml.NewDecoder(limited)
	d.Entity, d.CharsetReader = xml.HTMLEntity, t.xmlCharset
	for depth := 0; err == nil; {
		limited.N = maxRowBytes
		var token xml.Token
		token, err = d.Token()
		line, _ := d.InputPos()
		switch element := token.(type) {
		case xml.EndElement:
			depth--
		case xml.StartElement:
			switch name := element.Name.Local; {
			case depth == 0, depth == 1 && name == "channel":
				depth++
			case name == "item", name == "entry":
				var cells []xmlCell
				cells, err = decodeItem(d, element)
				if err == nil && !yield(line, cells) {
					return nil
				}
			default:
				err = d.Skip()
			}
		}
	}
	line, _ := d.InputPos()
	switch syntax, isSyntax := errors.AsType[*xml.SyntaxError](err); {
	case limited.N <= 0:
		return fmt.Errorf("line %d: %w", line, errXMLTooLong)
	case errors.Is(err, io.EOF):
		return nil
	case isSyntax && syntax.Msg == "invalid UTF-8":
		return fmt.Errorf("line %d %s", line, notUTF8)
	case isSyntax && !strings.HasPrefix(syntax.Msg, "unexpected EOF"):
		return err
	}
	return unreadable(line, err)
}

func decodeItem(d *xml.Decoder, start xml.StartElement) ([]xmlCell, error) {
	var item struct {
		Cells []xmlCell `xml:",any"`
	}
	err := d.DecodeElement(&item, &start)
	order := func(c xmlCell) int {
		if strings.HasSuffix(c.XMLName.Space, merchantSpace) {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(item.Cells, func(a, b xmlCell) int { return order(a) - order(b) })
	return item.Cells, err
}

// xmlCharset applies the encoding that a file declares, unless the file has been decoded already.
func (t *Table) xmlCharset(label string, in io.Reader) (io.Reader, error) {
	if t.options.Encoding != "" || strings.HasPrefix(strings.ToLower(label), "utf") {
		return in, nil
	}
	return Decode(in, label)
}
