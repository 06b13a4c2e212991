package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"strings"
)

// seal seals the logs, raises their floors, erases deleted grains and compacts the stores.
func (c *cluster) seal(ctx context.Context) error { return c.cli(ctx, "storage", "compact", "--wait") }

// compact seals, and returns the size of the stores and archives of all nodes.
func (c *cluster) compact(ctx context.Context) (sum float64, _ error) {
	err := c.seal(ctx)
	if err != nil {
		return 0, err
	}
	for n := range c.addresses {
		size, err := dataSize(filepath.Join(c.host.dir, dataDir(n)))
		if err != nil {
			return 0, err
		}
		sum += size
	}
	return sum, nil
}

// dataSize returns the size of a data directory without Pebble's WAL files, which are kept for reuse after a flush.
func dataSize(dir string) (sum float64, _ error) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Dir(path) == dir && filepath.Ext(path) == ".log" {
			return err
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) { // the node is running
			return nil
		}
		if err == nil {
			sum += float64(info.Size())
		}
		return err
	})
	return sum, err
}

// liveHeap runs the GC on all nodes, and returns the sum of their heaps.
func (c *cluster) liveHeap(ctx context.Context) (sum float64, _ error) {
	for _, address := range c.addresses {
		_, err := c.fetch(ctx, address, "/debug/pprof/heap?gc=1", stallTimeout) // pooled buffers survive one GC
		if err != nil {
			return 0, err
		}
		profile, err := c.fetch(ctx, address, "/debug/pprof/heap?gc=1&debug=1", stallTimeout)
		if err != nil {
			return 0, err
		}
		size, err := heapSize(string(profile))
		if err != nil {
			return 0, err
		}
		sum += size
	}
	return sum, nil
}

// heapSize estimates the live bytes of a heap profile in text form. It leaves out what Pebble has allocated, because
// its cache and memtables grow to a configured size whatever the grains take.
func heapSize(profile string) (sum float64, _ error) {
	header, records, _ := strings.Cut(profile, "\n")
	_, periodText, _ := strings.Cut(header, "@ heap/")
	var period uint32 // twice the mean number of bytes between two samples
	_, err := fmt.Sscan(periodText, &period)
	if err != nil || period == 0 {
		return 0, fmt.Errorf("the heap profile has no sampling period: %.100q", header)
	}
	for record := range strings.SplitSeq(records, "\n\n") {
		var objects, bytes uint64
		counts, stack, _ := strings.Cut(record, "\n")
		allocator, _, _ := strings.Cut(stack, "\n")
		_, err := fmt.Sscanf(counts, "%d: %d", &objects, &bytes)
		if err != nil || objects == 0 || bytes == 0 || strings.Contains(allocator, "cockroachdb/pebble") {
			continue
		}
		sampled := -math.Expm1(-2 * float64(bytes) / float64(objects) / float64(period))
		sum += float64(bytes) / sampled
	}
	return sum, nil
}
