package main

import (
	"fmt"
	"html"
	"strings"
)

// The chart has no background. Its colors have a contrast of about 4:1 on both white and near-black.
const (
	inkColor     = "#757e89"
	granaryColor = "#2f81e0"

	chartWidth = 720
	barStart   = 180
	barWidth   = 450
	rowHeight  = 22
)

// chart draws one panel per workload, with a bar for each system's median and a line below it for its range.
func (r *report) chart() string {
	var body strings.Builder
	text := func(x float64, y int, attributes, content string) {
		fmt.Fprintf(&body, "<text x=\"%.0f\" y=\"%d\" %s>%s</text>\n", x, y, attributes, html.EscapeString(content))
	}
	rect := func(x, width float64, y, height int, color string) {
		fmt.Fprintf(&body, "<rect x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\" fill=\"%s\"/>\n",
			barStart+x, y, width, height, color)
	}
	y := 0
	for _, t := range r.Tables {
		better, longest := "lower", 1e-9
		if t.Figure.higherIsBetter() {
			better = "higher"
		}
		y += rowHeight
		text(0, y, `font-weight="bold"`, fmt.Sprintf("%s: %s, %s is better", t.Title, t.Figure.unit(), better))
		for _, row := range t.Rows {
			longest = max(longest, row.Summary[t.Figure].Max)
		}
		for _, row := range t.Rows {
			s, color, scale := row.Summary[t.Figure], inkColor, barWidth/longest
			if strings.HasPrefix(row.Name, "granary") {
				color = granaryColor
			}
			y += rowHeight
			text(barStart-8, y, `text-anchor="end"`, row.Name)
			rect(0, s.Median*scale, y-12, 13, color)
			rect(s.Min*scale, (s.Max-s.Min)*scale, y+3, 2, color)
			text(barStart+s.Median*scale+6, y, `text-anchor="start"`, number(s.Median))
		}
		y += rowHeight / 2
	}
	y += rowHeight
	text(0, y, `font-size="12"`, "Bars are medians, thin lines are ranges. "+r.Machine+".")
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d"
  role="img" font-family="sans-serif" font-size="14" fill="%[3]s">
<title>Benchmark results</title>
%[4]s</svg>
`, chartWidth, y+8, inkColor, &body)
}
