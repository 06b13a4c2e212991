package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/tuning"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/internal/netaddr"
	"github.com/granary-dev/granary/internal/userpath"
)

// delay is a duration that may be 0.
func delay(to *time.Duration) value[time.Duration] {
	return value[time.Duration]{to, "duration", func(text string) (time.Duration, error) {
		d, err := duration.Parse(text)
		return d, want(err == nil && d >= 0, "a duration such as 500ms, 30s or 5m")
	}, time.Duration.String}
}

// commitDelay stores 0 as [tuning.NoDelay].
func commitDelay(to *time.Duration) value[time.Duration] {
	return value[time.Duration]{to, "duration", func(text string) (time.Duration, error) {
		d, err := time.ParseDuration(text)
		err = want(err == nil && d >= 0 && d <= tuning.MaxCommitDelay, "0s to %v", tuning.MaxCommitDelay)
		return cmp.Or(d, tuning.NoDelay), err
	}, func(d time.Duration) string { return max(d, 0).String() }}
}

// sizeUnits are the powers of 1024.
var sizeUnits = []string{"B", "KiB", "MiB", "GiB"}

// size is a number of bytes. humanize.ParseBytes would read 1,5GiB as 15 GiB, and 256 without a unit as bytes.
func size(to *int64) value[int64] {
	return value[int64]{to, "size", func(text string) (int64, error) {
		digits := strings.TrimRight(text, "BKMGi")
		shift := 10 * slices.Index(sizeUnits, text[len(digits):])
		n, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 62-shift)
		return int64(n) << max(shift, 0), want(err == nil && n > 0 && shift >= 0, "a size such as 256MiB or 1GiB")
	}, func(n int64) string {
		unit := min(bits.TrailingZeros64(uint64(n))/10, len(sizeUnits)-1)
		return fmt.Sprint(n>>(10*unit), sizeUnits[unit])
	}}
}

// cpus may be written in thousandths, as in Kubernetes.
func cpus(to *float64) value[float64] {
	return value[float64]{to, "number", func(text string) (float64, error) {
		digits, milli := strings.CutSuffix(text, "m")
		n, err := strconv.ParseFloat(digits, 64)
		if milli {
			n /= 1000
		}
		return n, want(err == nil && (n == 0 || n >= 0.001 && n <= 1<<16), "a number of CPUs such as 2, 0.5 or 500m")
	}, formatFloat}
}

func level(to *slog.Level) value[slog.Level] {
	return value[slog.Level]{to, "level", func(text string) (l slog.Level, _ error) {
		err := l.UnmarshalText([]byte(text))
		return l, want(err == nil && !strings.ContainsAny(text, "+-"), "debug, info, warn or error")
	}, func(l slog.Level) string { return strings.ToLower(l.String()) }}
}

func localPath(to *string) value[string] { return word(to, "string", userpath.Expand) }

var isLabel = regexp.MustCompile(`^[\w.-]{0,64}$`).MatchString

// label is the name of a cluster, a node or a zone.
func label(to *string) value[string] {
	return checked(text(to), func(s string) error { return want(isLabel(s), "up to 64 letters, digits, '-', '_' or '.'") })
}

const anAddress = "127.0.0.1:7080"

// listenAddress may have port 0, which picks a free port.
func listenAddress(to *string) value[string] {
	return word(to, "HOST:PORT", func(text string) (string, error) {
		_, port, err := net.SplitHostPort(text)
		if err != nil {
			return "", fmt.Errorf("want HOST:PORT, for example %s", anAddress)
		}
		_, err = strconv.ParseUint(port, 10, 16)
		return text, want(err == nil, "a port from 0 to 65535, for example %s", anAddress)
	})
}

// dialAddress accepts an address that others can connect to, or none.
func dialAddress(text string) (string, error) {
	host, port, _ := net.SplitHostPort(text)
	if host != "" && netaddr.IsWildcard(host) {
		return "", fmt.Errorf("%s is a wildcard address: want a host that others can connect to", host)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return text, want(text == "" || err == nil && n > 0 && host != "",
		"HOST:PORT with a port from 1 to 65535, for example %s", anAddress)
}

func kindName(name string) (string, error) {
	ref, err := grains.ParseRef(name + "/key")
	return name, want(err == nil && ref.Kind == name, "names of kinds, such as cart,parcel")
}

// roleMap puts the roles of OIDC subjects or groups on one line.
func roleMap(text string) (string, error) {
	_, err := auth.ParseRoleMap(text)
	return strings.Join(auth.RoleMapEntries(text), " "), err
}

// webURL returns nil unless the text is an http or https URL with a host.
func webURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil
	}
	return u
}

// webOrigin returns an origin as browsers send it.
func webOrigin(text string) (string, error) {
	text = strings.TrimSuffix(strings.ToLower(text), "/")
	u := webURL(text)
	if u == nil || text != u.Scheme+"://"+u.Host || strings.Contains(text, "*") {
		return "", errors.New("want origins without a path or wildcard, such as http://granary.internal:7080")
	}
	return strings.TrimSuffix(text, map[string]string{"http": ":80", "https": ":443"}[u.Scheme]), nil
}

// collectorURL accepts the address of an OTLP/HTTP collector, or none.
func collectorURL(text string) (string, error) {
	u := webURL(text)
	if u != nil && (u.User != nil || u.RawQuery != "") {
		return "", errors.New("want a URL without a user or query; put credentials in OTEL_EXPORTER_OTLP_HEADERS")
	}
	return text, want(text == "" || u != nil, "an http or https URL, such as http://collector:4318")
}
