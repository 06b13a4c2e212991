// Package compat tests the working tree against released commits: their data directories, rolling upgrades from them,
// and their protobuf and Go APIs.
//
// The tests have the build tag "compat" and need the git history; `make compat` runs them. They cover the releases that
// -run names, or else the newest, or all with GRANARY_COMPAT=full. To add a release, list it in release_test.go.
package compat
