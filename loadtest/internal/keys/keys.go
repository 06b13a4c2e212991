// Package keys gives text keys numbers, because the workloads and the ledger identify grains by 32-bit numbers.
// Keys are interned for the life of the process.
package keys

import (
	"strconv"
	"sync"
)

// Numbers below firstInterned stand for their own decimal form.
const firstInterned = 0xf000_0000

var (
	mu      sync.RWMutex
	texts   []string
	numbers = map[string]uint32{}
)

// Number returns the number of a key.
func Number(key string) uint32 {
	if n, err := strconv.ParseUint(key, 10, 32); err == nil && n < firstInterned && (key[0] != '0' || key == "0") {
		return uint32(n)
	}
	mu.Lock()
	defer mu.Unlock()
	if numbers[key] == 0 {
		numbers[key], texts = firstInterned+uint32(len(texts)), append(texts, key)
	}
	return numbers[key]
}

// Text is the inverse of Number.
func Text(n uint32) string {
	if n >= firstInterned {
		mu.RLock()
		defer mu.RUnlock()
		if i := int(n - firstInterned); i < len(texts) {
			return texts[i]
		}
	}
	return strconv.FormatUint(uint64(n), 10)
}
