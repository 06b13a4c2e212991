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
