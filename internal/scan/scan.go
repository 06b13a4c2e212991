// Package scan reads states, events, replies and messages across shards.
package scan
