package datadir

import (
	"errors"
	"fmt"
	"strings"
)

// Marker is a file that tells a node about its directory. All but [Recovered] and [Erasing] keep it from starting.
type Marker string

// The markers.
const (
	Restoring  Marker = "RESTORING"
	Recovering Marker = "RECOVERING"
	Fenced     Marker = "FENCED"
	Recovered  Marker = "RECOVERED"
	Erasing    Marker = "ERASING"
)

func (m Marker) advice() string {
	switch m {
	case Restoring:
		return "granary restore has not finished: run it again"
	case Recovering:
		return "granary recover has not finished: run it again"
	case Erasing:
		return "granary restore has finished: the node repeats the later erasures, removes this file, and then serves"
	case Recovered:
		return "granary recover has finished: the node rebuilds all apps, and then removes this file"
	}
	return "its cluster was replaced by granary recover: move the directory aside and join with an empty one"
}

// Mark creates a marker durably.
func (d Dir) Mark(m Marker) error { return d.WriteFile(string(m), strings.NewReader(m.advice()+"\n")) }

// Unmark removes a marker durably.
func (d Dir) Unmark(m Marker) error { return errors.Join(d.FS.Remove(d.Join(string(m))), d.sync()) }

// Marked reports whether a marker exists.
func (d Dir) Marked(m Marker) bool {
	_, err := d.FS.Stat(d.Join(string(m)))
	return err == nil
}

// CheckMarkers explains why a node must not start on the directory, or returns nil.
func (d Dir) CheckMarkers() error {
	for _, m := range []Marker{Restoring, Recovering, Fenced} {
		if d.Marked(m) {
			return fmt.Errorf("data directory %s is marked %s: %s", d.Path, m, m.advice())
		}
	}
	return nil
}
