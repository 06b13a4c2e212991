// Package fraudclient reads and writes fraud policy files, and finds past fraud decisions through the public API.
package fraudclient
