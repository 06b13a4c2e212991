// Package query is the layer that computes answers from stored states and history, in the packages below it.
//
// The gateway passes a statement to package sql, which runs it in SQLite over the rows of a scan of the shards.
// Package sqlcheck finds the expressions that SQLite would evaluate differently from other databases, and pushdown
// rewrites aggregates so that the shards' leaders can compute their parts. Package view runs a statement continuously,
// for one client or as a worker that publishes its rows. Package rebuild recomputes a kind's states from its history.
//
// Invariant: a statement only reads, and its result has each stored row once or it fails. Any node can run one.
package query
