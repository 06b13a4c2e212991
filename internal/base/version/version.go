// Package version has Granary's version. The file VERSION is its only source.
package version

import (
	_ "embed" // for VERSION
	"strings"
)

//go:embed VERSION
var file string

// Number returns the version, such as 0.6.0, or 0.6.0-dev on the way to that release.
func Number() string { return strings.TrimSpace(file) }

// HandshakePrefix precedes the version that a node sends to its peers. Releases up to 0.5.0 usually take themselves
// for v0.0, and would refuse v0.6 as too distant. They accept any version that does not begin with a number.
const HandshakePrefix = "granary/"
