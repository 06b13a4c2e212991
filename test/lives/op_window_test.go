package lives_test

import (
	"time"

	model "github.com/granary-dev/granary/test/lives"
)

func (g *generator) includeBounds() {
	g.include("time/ahead", 0.3)
	g.include("time/session", 0.3)
	g.include("time/since", 0.3)
}

// withBounds may add ahead, session and since to a feature.
func (g *generator) withBounds(f model.Feature) model.Feature {
	if g.uses["time/ahead"] {
		f.Ahead = g.ahead()
	}
	if g.uses["time/session"] && (f.Source == "pay" || f.Source == "login") && f.Field != "hop" {
		f.Session = pick[time.Duration](g, 0, 0, 1, 3, 8) * time.Hour
	}
	if g.uses["time/since"] && g.chance(0.6) {
		f.Since = "login"
		if f.Source == "login" || g.chance(0.5) {
			f.Since, f.SinceAbove = "pay", 700
		}
	}
	return f
}

func (g *generator) ahead() string { return pick(g, "", "0s", "3h", "24h") }

func (g *generator) changeAhead() {
	name, ahead := pick(g, g.features...), g.ahead()
	g.edit(name+" has ahead: "+ahead, func(a *model.App) {
		if f, ok := a.Features[name]; ok {
			f.Ahead = ahead
			a.Features[name] = f
		}
	})
}
