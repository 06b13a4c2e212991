//go:build race

package persistence

import "flag"

// The race detector makes a check many times slower, and looks for something else; who gives -rapid.checks gets what they ask for.
func init() {
	stopModes = stopModes[:1]
	if err := flag.Set("rapid.checks", "10"); err != nil {
		panic(err)
	}
}
