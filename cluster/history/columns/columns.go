// Package columns implements the columnar copy of a segment: the events of apps with their decisions and labels.
//
// A copy depends on no version of an app. It splits each record by its own structure, and a reader joins the parts that
// it wants into a smaller record of the same form.
//
// Invariant: the selected parts of a row equal those of its record.
//
// # Layout
//
//	header   "GCOL", format (4 bytes), size (4) and XXH64 (8) of the index; little-endian
//	index    a granary.scan.v1.CopyIndex, which has the size and XXH64 of all that follows
//	filters  a split block Bloom filter for each member of the JSON
//	cells    sections of package segment
//
// A group covers whole journal entries, and has a table for each app and type of event. A table has one section of
// numbers, and a column of cells for each of these:
//
//	the owner's key
//	each field of the Event but its type and JSON, and some of its Routing and of its Decision, in wire form
//	each journaled value, without its id
//	each member of the JSON, as it came; nested objects give their own members
//	the shape, which is the rest of the JSON: texts, each followed by the number of a column plus 1, or by 0 at the end
//
// An empty cell is an absent part. A column is three vectors. The first has the length of each cell and all but its
// last 8 bytes, and the second has those as a big-endian number. If the third is not empty, the cells are a dictionary,
// and it has the number of each row's cell.
package columns
