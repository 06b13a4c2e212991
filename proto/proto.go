// Package proto embeds the protobuf sources of Granary's public API and built-in kinds. The generated Go code is in
// the subdirectories.
package proto

import "embed"

// Sources holds the .proto files by import path. Unlike compiled descriptors, they include comments.
//
//go:embed granary/v1/*.proto granary/account/*/*.proto granary/merchant/*/*.proto granary/probe/*/*.proto
//go:embed granary/product/*/*.proto granary/user/*/*.proto
var Sources embed.FS
