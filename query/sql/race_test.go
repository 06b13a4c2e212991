//go:build race

package sql

// The race detector slows SQLite down more than tenfold, and more random queries find no more races.
func init() { *queries = 60 }
