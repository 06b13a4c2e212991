// Package segment implements the immutable files that hold a shard's sealed history.
//
// A segment holds consecutive committed entries and returns them byte for byte, unless [Rewrite] has changed them.
// Nothing is decoded before its checksum matches. The package uses no clock and starts no goroutines.
//
// # Layout
//
//	blocks       entries, about 256 KiB per block before compression
//	index pages  grains in name order, with the blocks and seqs of their records
//	footer       size and XXH64 of each block and page; indexes, times, kinds and streams of each block
//	trailer      "GSEG", format (4 bytes), footer size (4), XXH64 of the footer (8), XXH64 of all earlier bytes (8)
//
// Fixed-size integers are little-endian. The last field is the checksum in the manifest.
//
// Blocks, pages and the footer are sections. A section stores its values in columns, so that similar values compress
// together: see [codec]. The code methods of each type define which values it has, for both reading and writing.
package segment
