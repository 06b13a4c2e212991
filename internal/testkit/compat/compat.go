// Package compat tests the working tree against released commits: their data directories, rolling upgrades from them,
// and their protobuf and Go APIs.
//
// The tests have the build tag "compat" and need the git history; `make compat` runs them. Rolling upgrades start only
// from the newest release, unless GRANARY_COMPAT=full. With -run '^$', the releases are only built. To cover another
// release, add it to the list in release_test.go.
package compat
