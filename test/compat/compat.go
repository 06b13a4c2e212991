// Package compat tests the working tree against the previous release: a rolling upgrade with a rollback, the protobuf
// messages, and the Go names that the release's manual shows. Package frozen tests the data of all releases.
//
// The tests have the build tag "compat" and need the git history. `make compat-api compat` runs them.
package compat
