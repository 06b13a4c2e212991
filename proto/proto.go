// Package proto embeds the protobuf sources of Granary's public API and built-in kinds. The generated Go code is in
// the subdirectories.
package proto

import "embed"

// Sources holds the .proto files by import path. Unlike compiled descriptors, they include comments.
//
//go:embed granary/v1/*.proto granary/*/*/*.proto
var Sources embed.FS
