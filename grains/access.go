package grains

import "strings"

// AdminOnly marks an event that a client may publish only with the admin role for the kind. Use it for events that
// grains send to each other, for reminders, and for changes of policy:
//
//	grains.On(expired).AdminOnly()
//
// The mark also applies to earlier versions of the kind, and adding it needs no new version. It has no effect on
// sends, on replay, or in a cluster without authentication.
func (h Handler[S]) AdminOnly() Handler[S] {
	h.adminOnly = true
	return h
}

// AdminOnly reports whether the event is marked by [Handler.AdminOnly].
func (e *EventType) AdminOnly() bool { return e.adminOnly }

// inheritAdminOnly protects the earlier versions, which run during a rolling upgrade.
func (d *Definition) inheritAdminOnly() {
	for _, e := range d.events {
		for _, version := range d.earlier {
			if old := version.byName[e.Name]; old != nil && e.adminOnly {
				old.adminOnly = true
			}
		}
	}
}

// Reserved reports whether the kind is one of Granary's own helper kinds.
func (d *Definition) Reserved() bool { return strings.HasPrefix(d.Name, reservedPrefix) }

// Requires returns the kinds of [Kind.Requires].
func (d *Definition) Requires() []*Definition { return d.requires }
