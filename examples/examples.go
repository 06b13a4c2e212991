// Package examples has programs and apps to copy from. The directories cards, node and python are clients of a running
// node, and ownkind is a binary with a kind of its own, in a separate module. Package apps embeds the app files that
// `granary app init` offers as templates.
//
// Invariant: an example uses only what the manual shows, and a test runs it.
package examples
