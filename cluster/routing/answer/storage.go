package answer

// Error reasons about lost segments. They are part of the public API.
const (
	UnknownSegment = "UNKNOWN_SEGMENT"  // no shard lists the segment
	SegmentNotLost = "SEGMENT_NOT_LOST" // an intact copy exists, or a node or the archive that may have one is unreachable
	SegmentLost    = "SEGMENT_LOST"     // no intact copy exists; put it back or abandon it
)
