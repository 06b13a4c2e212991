// Package proto embeds the protobuf sources of Granary's public API and built-in kinds. `make generate` writes the Go
// code beside each source, and that code is committed.
//
// The packages that buf.gen.yaml lists also get vtprotobuf's faster codecs. tools/codecs leaves out the files of rare
// messages, and says which get a decoder that does not copy. UnmarshalVT does not limit nesting: check the depth of an
// untrusted recursive message first, or use proto.Unmarshal.
//
// Invariant: the names and field numbers of stored messages never change, because journals hold them.
package proto

import "embed"

// Sources holds the .proto files by import path. Unlike compiled descriptors, they include comments.
//
//go:embed granary/v1/*.proto granary/*/*/*.proto
var Sources embed.FS
