// Package segment implements the immutable files that hold a shard's sealed history.
//
// A segment holds consecutive committed entries and returns them byte for byte, unless [Rewrite] has changed them.
// Nothing is decoded before its checksum matches. The package uses no clock and starts no goroutines.
//
// # Layout
//
//	blocks       entries, about 512 KiB per block before compression
//	index pages  grains in name order, with the blocks and seqs of their records
//	footer       size and XXH64 of each block and page; indexes, times, kinds and streams of each block
//	trailer      "GSEG", format (4 bytes), footer size (4), XXH64 of the footer (8), XXH64 of all earlier bytes (8)
//
// Fixed-size integers are little-endian. The last field is the checksum in the manifest.
//
// # Sections
//
// Blocks, pages and the footer are sections. A section keeps its values in columns, so that similar values compress
// together. The code method of each type defines its columns, for both reading and writing. A block has columns for
// every field of every event type, down to the protobuf fields of payloads, and omits digests that can be recomputed.
//
// A section is its uncompressed size, then Zstandard frames that hold: the sizes of the header and of the short
// streams, the header, the streams under 96 bytes, and the other streams. Sizes and the header are varints. For each
// column, the header has the count of its numbers and, unless that is 0, one of:
//
//	0, base, unit, width  each number is base + unit * x, with a stream for each of the width bytes of x
//	1, base, unit, width  the same, but the streams hold zigzag differences of consecutive x
//	2, n, n numbers       one stream of positions in this dictionary
//	3, n                  a copy of the nth column before this one; nothing follows
//
// Then come the size of the column's bytes and, unless that is 0, a stride. Byte i is in stream i mod stride.
package segment
