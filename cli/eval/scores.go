package eval

import (
	"bufio"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
)

// WriteScores writes a CSV row for each tested case, in time order.
func (q *Quality) WriteScores(w io.Writer) error {
	out, s := bufio.NewWriter(w), q.set
	text := func(s string) string { return cli.QuoteCSV(cli.SpreadsheetSafe(s)) }
	key := func(s string) string {
		if strings.HasPrefix(s, ungrouped) {
			return ""
		}
		return text(s)
	}
	header := slices.Concat([]string{"line", "id", "time"}, s.entities)
	if s.priced {
		header = append(header, "amount", "currency")
	}
	header = append(header, "label", "probability", "outcome", "rule", "model_version", "degraded")
	fmt.Fprintln(out, strings.Join(column(header, text), ",")) // Flush reports any error
	for _, c := range s.cases {
		var line, label string
		if c.line > 0 {
			line = strconv.Itoa(c.line)
		}
		if c.labelled {
			label = strconv.Itoa(indicator(c.positive))
		}
		row := slices.Concat([]string{line, text(c.id), c.time.UTC().Format(time.RFC3339Nano)}, column(c.entities, key))
		if s.priced {
			row = append(row, dataset.MajorUnits(big.NewInt(c.cents), c.currency), text(c.currency))
		}
		row = append(row, label, strconv.FormatFloat(c.probability, 'f', -1, 64), text(string(c.outcome)), text(c.rule),
			strconv.FormatUint(c.model, 10), strconv.FormatBool(c.degraded))
		fmt.Fprintln(out, strings.Join(row, ","))
	}
	return out.Flush()
}
