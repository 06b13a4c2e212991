package archiver

// minSpacedBytes is the smallest segment whose cost is worth spreading.
const minSpacedBytes = 16 << 20

// spacing keeps a sealer's pace close to that of ingest. Unequally loaded shards sooner or later fill at the same time,
// and sealing them all at once would take the CPU from streams, to which admission does not yield.
type spacing struct {
	awaited uint64 // bytes that the sealer's shards must still receive before the next seal
}

// observe takes two consecutive sizes of a shard's unsealed log.
func (s *spacing) observe(before, after uint64) {
	if after > before {
		s.awaited -= min(s.awaited, after-before)
	}
}

// sealed starts a pause. It is shorter than a segment, so that waiting shards catch up.
func (s *spacing) sealed(bytes int64) {
	if bytes >= minSpacedBytes {
		s.awaited = uint64(bytes) * 4 / 5
	}
}

// delay returns how many bytes a full shard must have in excess to be sealed now.
func (s *spacing) delay(sealBytes int64) int64 {
	if s.awaited == 0 {
		return 0
	}
	return maxDelay(sealBytes)
}

func maxDelay(sealBytes int64) int64 {
	if sealBytes < minSpacedBytes {
		return 0
	}
	return sealBytes / 2
}
