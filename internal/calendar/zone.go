package calendar

import (
	"archive/zip"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
)

// zoneArchive is release 2025c of the IANA time zone database, which is in the public domain. To update it, copy
// lib/time/zoneinfo.zip from GOROOT. Package time prefers the files of the host, even with time/tzdata.
//
//go:embed zoneinfo.zip
var zoneArchive string

// zones has a function for each name, which loads the zone on its first call.
var zones = sync.OnceValue(func() map[string]func() *time.Location {
	archive, err := zip.NewReader(strings.NewReader(zoneArchive), int64(len(zoneArchive)))
	if err != nil {
		panic(err)
	}
	all := map[string]func() *time.Location{}
	for _, file := range archive.File {
		all[file.Name] = sync.OnceValue(func() *time.Location { return loadZone(file) })
	}
	return all
})

// loadZone panics on an error, because the archive is a constant.
func loadZone(file *zip.File) *time.Location {
	in, err := file.Open()
	if err != nil {
		panic(err)
	}
	defer in.Close()
	data, err := io.ReadAll(in)
	if err != nil {
		panic(err)
	}
	zone, err := time.LoadLocationFromTZData(file.Name, data)
	if err != nil {
		panic(err)
	}
	return zone
}

// FindZone takes an IANA name, or an offset east of UTC such as "+02:00". It returns nil for any other text.
func FindZone(name string) *time.Location {
	const maxNameBytes = 64
	if name == "" {
		return time.UTC
	} else if len(name) > maxNameBytes {
		return nil
	} else if load := zones()[name]; load != nil {
		return load()
	}
	before, after, _ := strings.Cut(name, ":")
	hours, hoursErr := strconv.Atoi(before)
	minutes, minutesErr := strconv.Atoi(after)
	if hoursErr != nil || minutesErr != nil || hours < -23 || hours > 23 || minutes < 0 || minutes > 59 {
		return nil
	}
	if name[0] == '-' {
		minutes = -minutes
	}
	return time.FixedZone("", (hours*60+minutes)*60)
}

var (
	hostZone   = regexp.MustCompile(`^(?i:local|localtime|posixrules)$`)
	offsetLike = regexp.MustCompile(`^(?i:utc|gmt)? ?[-+\d]`)
)

// DescribeUnknownZone takes a name that [FindZone] does not know.
func DescribeUnknownZone(name string) string {
	const examples = `a name such as "Europe/Paris" or "UTC", or an offset such as "+02:00"`
	quoted := strconv.Quote(excerpt.Of(name))
	if hostZone.MatchString(name) {
		return fmt.Sprintf("the time zone %s depends on the host, so nodes could disagree; write %s", quoted, examples)
	} else if offsetLike.MatchString(name) {
		return fmt.Sprintf(`invalid offset %s; write one from "-23:59" to "+23:59", such as "+02:00"`, quoted)
	}
	names := slices.Sorted(maps.Keys(zones()))
	city := strings.ToLower("/" + strings.ReplaceAll(name[strings.LastIndex(name, "/")+1:], " ", "_"))
	closest := spelling.Closest(name, names)
	if i := slices.IndexFunc(names, func(n string) bool { return strings.HasSuffix(strings.ToLower(n), city) }); i >= 0 {
		closest = names[i]
	}
	if !strings.Contains(closest, "/") && !strings.EqualFold(closest, name) { // similar abbreviations are far apart
		return fmt.Sprintf("unknown time zone %s; write %s", quoted, examples)
	}
	return fmt.Sprintf("unknown time zone %s; did you mean %q?", quoted, closest)
}
