package datadir

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	lockName       = "LOCK"
	manifestMarker = "marker.manifest."
	formatMarker   = "marker.format-version."
)

// ownName matches what any release has created in a data directory.
var ownName = regexp.MustCompile(`^(` +
	`\d{6,}\.(log|sst|blob)|(MANIFEST|OPTIONS)-\d+|marker\.(manifest|format-version)\..+|temporary\.\d+\.dbtmp|LOCK|` +
	`WATERMARK|IDENTITY|REJOIN|RESTORING|RECOVERING|RECOVERED|FENCED|DUPLICATE-CLUSTER|tmp-.+\.new|` +
	`segments|incoming|turns|damaged-\d+|tmp-later|erasures\.jsonl)$`)

// Owns reports whether an entry of a data directory is Granary's. The directory may also hold the user's files.
func Owns(name string) bool { return ownName.MatchString(name) }

// fileKind is the name pattern of one kind of Pebble's numbered files.
type fileKind struct{ prefix, suffix string }

var (
	walFile      = fileKind{suffix: ".log"}
	tableFile    = fileKind{suffix: ".sst"}
	manifestFile = fileKind{prefix: "MANIFEST-"}
	optionsFile  = fileKind{prefix: "OPTIONS-"}
)

func (k fileKind) name(number uint64) string {
	return fmt.Sprintf("%s%06d%s", k.prefix, number, k.suffix)
}

// parseName returns zero values for a name of no known kind.
func parseName(name string) (fileKind, uint64) {
	for _, k := range []fileKind{walFile, tableFile, manifestFile, optionsFile} {
		number, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimPrefix(name, k.prefix), k.suffix), 10, 64)
		if err == nil && k.name(number) == name {
			return k, number
		}
	}
	return fileKind{}, 0
}

// numbers returns the sorted numbers of the files of this kind.
func (k fileKind) numbers(names []string) (numbers []uint64) {
	for _, name := range names {
		if kind, number := parseName(name); kind == k {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers
}

// newest returns the highest number of a file of this kind, or 0.
func (k fileKind) newest(names []string) uint64 { return slices.Max(append(k.numbers(names), 0)) }
