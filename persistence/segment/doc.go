// Package segment implements the immutable files that hold a shard's sealed history.
//
// A segment holds consecutive committed entries and returns them byte for byte, unless [Rewrite] has changed them.
// Nothing is decoded before its checksum matches. The package uses no clock and starts no goroutines.
//
// # Layout
//
//	blocks       entries, about 1 MiB per block before compression: an outline, then parts
//	index pages  grains in name order, with the blocks and seqs of their records
//	summary      optional: the classes of each block's records with their event times, then its own XXH64 (8)
//	footer       size and XXH64 of each section; indexes, times, kinds and streams of each block; what each part holds
//	trailer      "GSEG", format (4 bytes), footer size (4), XXH64 of the footer (8), XXH64 of all earlier bytes (8)
//
// Fixed-size integers are little-endian, and other numbers are varints. The last field is the checksum in the
// manifest.
//
// Outlines, parts, pages, the summary and the footer are sections. A section is its uncompressed size as a varint, then
// Zstandard frames. The footer does not mention the summary, which fills the space after the last page. So releases
// that do not know summaries read the segment too.
//
// # Blocks
//
// A part holds either the snapshots or the other records of one kind, so a reader decompresses only the parts that it
// needs. The records are rows, as they are in their entries, and may be shuffled. The outline has, for each entry:
//
//	term, Raft type, flags  1 rewritten, 2 has records
//	original CRC            4 bytes, if it is rewritten
//	size, bytes             its data or, if it has records, what precedes them
//	n, n numbers            if it has records, the part of each; the entry's CRC is recomputed
//
// A block of format 1 is one section with columns for every field of every event type, down to the protobuf fields of
// payloads. It is only read.
//
// # Shuffled parts
//
// Each row is cut into pieces. A column holds pieces of one width, or of any length if its width is 0. Plane i of a
// column has byte i of each piece; a column of width 0 is one plane. A layout lists the pieces of a row, each as the
// number of its column and, for width 0, its length. The frames are arranged as described under Columns.
// The header has:
//
//	3 numbers  the sizes of two streams, and the number of columns
//	           the first stream has each distinct layout after its size; the second has each row's layout number
//	2 numbers  for each column, its width and the size of its planes
//	0, byte    for each of these planes: it repeats one byte,
//	1          or it is the next stream,
//	2 + n      or it equals the nth plane that is a stream, from 0
//
// # Columns
//
// Pages and the footer keep their values in columns, which the code method of each type defines for both reading and
// writing. Their frames hold: the sizes of the header and of the short streams, the header, the streams under 96 bytes,
// and the other streams. Sizes and the header are varints. For each column, the header has the count of its numbers
// and, unless that is 0, one of:
//
//	0, base, unit, width  each number is base + unit * x, with a stream for each of the width bytes of x
//	1, base, unit, width  the same, but the streams hold zigzag differences of consecutive x
//	2, n, n numbers       one stream of positions in this dictionary
//	3, n                  a copy of the nth column before this one; nothing follows
//
// Then come the size of the column's bytes and, unless that is 0, a stride. Byte i is in stream i mod stride.
package segment
