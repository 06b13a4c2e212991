package config

import (
	"time"

	"github.com/granary-dev/granary/persistence/archive/location"
)

const (
	keyArchive           = "archive.url"
	keySealSize          = "archive.seal_size"
	keySealAge           = "archive.seal_age"
	keyRetentionInterval = "archive.retention_interval"
)

// Archive says where and when history is sealed.
type Archive struct {
	URL                                    string
	SealSize                               int64
	SealAge, RetentionInterval, EraseDelay time.Duration
}

var defaultArchive = Archive{SealSize: 64 << 20, SealAge: time.Hour, RetentionInterval: 10 * time.Minute,
	EraseDelay: time.Hour}

func (e *Effective) checkArchive(wrong func(key, format string, args ...any)) {
	// A flag's own error would quote the URL, which may hold a secret by mistake.
	if _, err := location.Open(e.Archive.URL); e.Archive.URL != "" && err != nil {
		wrong(keyArchive, "%v", err)
	}
	if n := e.Archive.SealSize; n < 64<<10 || n > 1<<30 {
		wrong(keySealSize, "%v: want 64KiB to 1GiB", Size{&n})
	}
	if e.Archive.SealAge < time.Second {
		wrong(keySealAge, "must be at least 1s")
	}
	if e.Archive.RetentionInterval < time.Second {
		wrong(keyRetentionInterval, "must be at least 1s")
	}
}
