// Package internal is the layer of small libraries, such as retries, paging, caches, money and the calendar. Each is a
// package below it that its callers drive directly. The two large ones are entry, the byte format of the journal, and
// auth, which identifies callers and defines their roles.
//
// Invariants: none of them knows kinds, shards or nodes as running things, so all layers but proto may import them.
// Package entry refuses an unknown format, and never skips it. No error or log record of auth contains a token.
package internal
