package tabular

import (
	"strings"
	"time"
)

// prices is what a variant costs at the time of the import.
type prices struct {
	// sale is empty unless the sale is on. selling is then the same, and otherwise the regular price.
	selling, sale priceCell
}

// priceCell is a price as the file spells it, so that its column decides on the decimal separator.
type priceCell struct {
	text  string
	typed bool
}

func (f *feedReader) priceCell(r *Row, name string) priceCell {
	if !f.has(name) || r.Missing(f.columns[name]) {
		return priceCell{}
	}
	return priceCell{strings.Clone(r.Text(f.columns[name])), r.isTyped(f.columns[name])}
}

// pricesOf takes a sale price of 0 for none, as some feeds write it.
func (f *feedReader) pricesOf(r *Row) prices {
	sale := f.priceCell(r, "saleprice")
	amount, isNumber := NumberOf(sale.text)
	if sale.text == "" || isNumber && amount == 0 || !f.isSaleOn(r) {
		return prices{selling: f.priceCell(r, "price")}
	}
	return prices{sale, sale}
}

// isSaleOn reads Google's interval, or the two dates of WooCommerce. A sale without dates is always on.
func (f *feedReader) isSaleOn(r *Row) bool {
	from, until := "datesalepricestarts", "datesalepriceends"
	start, end := f.text(r, from), f.text(r, until)
	if interval := f.text(r, "salepriceeffectivedate"); interval != "" {
		from, until = "salepriceeffectivedate", "salepriceeffectivedate"
		var found bool
		start, end, found = strings.Cut(interval, "/")
		if !found {
			r.Fail(f.columns[from], "is not a start and an end, such as 2024-03-04T09:00+0100/2024-03-10T23:59+0100")
		}
	}
	return (start == "" || !f.now.Before(f.saleTime(r, from, start, 0))) &&
		(end == "" || f.now.Before(f.saleTime(r, until, end, 24*time.Hour)))
}

// saleTime takes the time of day that a mere date stands for.
func (f *feedReader) saleTime(r *Row, name, text string, otherwise time.Duration) time.Time {
	date, clock, zone := splitTime(strings.TrimSpace(text))
	if !strings.Contains(text, ":") {
		clock = otherwise
	}
	c := f.columns[name]
	return r.inZone(c, r.date(c, date).Add(clock), zone)
}
