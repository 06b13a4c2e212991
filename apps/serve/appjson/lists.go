package appjson

import appv1 "github.com/granary-dev/granary/proto/granary/app/v1"

// ListOf returns "block" or "allow".
func ListOf(e *appv1.ListEntry) string {
	if e.Blocked {
		return "block"
	}
	return "allow"
}

// ListEntry returns a blocked or allowed key.
func ListEntry(e *appv1.ListEntry) Object {
	o := Object{}.With("name", e.Name).With("key", e.Key).With("list", ListOf(e))
	if e.ExpireTime != nil {
		o = o.With("expireTime", e.ExpireTime.AsTime())
	}
	if e.Unused {
		o = o.With("unused", true)
	}
	return o
}
