// Package demo generates sample traffic for the built-in applications. Each application registers itself from a file
// of its own. The package uses only the public API.
package demo

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
)

// App is the demo of one application.
type App struct {
	// Kinds that make up the application. Each name selects it.
	Kinds []string
	// Summary says in one line what the traffic simulates.
	Summary string
	// Streams are printed as their messages arrive.
	Streams []string
	// Queries are run every few seconds and suggested as commands.
	Queries []Query
	// New returns a generator that takes all its randomness from r.
	New func(r *rand.Rand) Generator
}

// Generator returns the next events, usually one. Its first call may return configuration and backdated history.
// The time never decreases.
type Generator func(now time.Time) []Event

// Event is a generated event.
type Event struct {
	Grain   string
	Payload proto.Message
	// Time defaults to the generator's now.
	Time time.Time
}

// Query is a query worth watching.
type Query struct {
	Grain   string
	Payload proto.Message
}

var apps = map[string]*App{}

func register(app App) {
	for _, kind := range app.Kinds {
		apps[kind] = &app
	}
}

// Kinds returns the sorted names of the kinds that have a demo.
func Kinds() []string { return slices.Sorted(maps.Keys(apps)) }

// Find returns the application of a kind, or nil.
func Find(kind string) *App { return apps[kind] }
