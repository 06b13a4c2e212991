package main

import (
	byteorder "encoding/binary"
	"strconv"

	"github.com/granary-dev/granary/loadtest/measurements"
)

// keyName is the key in every system, and a grain name in Granary.
func keyName(key uint32) string {
	var buf [16]byte
	return string(strconv.AppendUint(append(buf[:0], "probe/"...), uint64(key), 10))
}

// payloads returns each event's payload: the amount in 8 bytes, then random padding.
func payloads(events []measurements.Measurement, size int) [][]byte {
	all, slab := make([][]byte, len(events)), make([]byte, len(events)*size)
	for i, m := range events {
		all[i] = slab[i*size : (i+1)*size]
		byteorder.LittleEndian.PutUint64(all[i], uint64(m.Amount))
		m.Pad(all[i][8:])
	}
	return all
}
