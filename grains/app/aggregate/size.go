package aggregate

import appv1 "github.com/granary-dev/granary/proto/granary/app/v1"

// MaxBytes bounds what a feature adds to the encoded state of an entity.
func MaxBytes(f *appv1.Feature) int {
	const (
		// Widths are rounded down to a power of two, and tiles reach a quarter beyond the window.
		maxTiles = 2*tilesPerWindow*5/4 + 2
		varint   = 10
	)
	text, tile, tiles := 0, 100, maxTiles
	switch {
	case f.Whole && f.Field.Type == appv1.Type_TYPE_LIST:
		text = MaxWholeBytes + 3
	case f.Type == appv1.Type_TYPE_STRING:
		text = MaxTextBytes + 3
	case f.Whole:
		text = 2 * varint
	case f.Unless != "" || f.AmountOf != "":
		text = maxMarkBytes
	}
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_DISTINCT:
		tile += 4 * maxHashes
	case appv1.Aggregate_AGGREGATE_QUANTILE:
		tile += (3 + varint/2) * maxBuckets
	case appv1.Aggregate_AGGREGATE_FIRST:
		tile += varint + text
	case appv1.Aggregate_AGGREGATE_TOP:
		tile += (varint + varint/2 + text) * 2 * keptFrequent
	}
	if f.WindowMicros == 0 {
		tiles = 1
	}
	return MaxSamples*(8+varint+text) + tiles*tile
}
