package lives_test

import model "github.com/granary-dev/granary/test/lives"

// includeLines gives some lives features of lines. In a few of those, each comes and goes with its features.
func (g *generator) includeLines() {
	if !g.include("time/each", 0.3) {
		return
	}
	for _, shape := range []string{"count:line", "sum:line.units", "sum:line.units", "max:line.units", "last:line.units"} {
		g.shapes = append(g.shapes, parseShape(shape))
	}
	if g.chance(0.6) {
		g.draft("each item is a line", func(a *model.App) { a.KeepsLines = true })
	}
}

func (r *run) checkLineTable() {
	if !r.model.LackedLines {
		r.match("line table", r.query("SELECT id FROM a_line"), r.model.StoredLines())
	}
}
