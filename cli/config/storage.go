package config

import (
	"cmp"
	"fmt"
	"strings"
)

const (
	// minCacheSize leaves room for blocks beside two memtables.
	minCacheSize     = 192 << 20
	minAutoCacheSize = 320 << 20
)

// Storage tunes the store. Zero values follow the machine.
type Storage struct {
	CacheSize      int64
	MaxCompactions int
}

// ForMachine fills in the zero values, given the available CPUs and bytes of memory (0 if unknown).
func (s Storage) ForMachine(cpus int, memory uint64) Storage {
	return Storage{
		CacheSize:      cmp.Or(s.CacheSize, max(int64(memory/16), minAutoCacheSize)),
		MaxCompactions: cmp.Or(s.MaxCompactions, min(max(cpus/2, 1), 8)),
	}
}

// automatic is a value whose zero is written as "auto".
type automatic[T int | ~int64] struct {
	Value
	to *T
}

func (v automatic[T]) String() string {
	if *v.to == 0 {
		return "auto"
	}
	return v.Value.String()
}

func (v automatic[T]) Set(text string) error {
	if strings.EqualFold(text, "auto") {
		*v.to = 0
	} else if err := v.Value.Set(text); err != nil {
		return fmt.Errorf("%w, or auto", err)
	}
	return nil
}
