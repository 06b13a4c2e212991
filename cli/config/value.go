package config

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/netaddr"
	"github.com/granary-dev/granary/internal/userpath"
)

// Value is one value of a configuration, as text: what a flag is to pflag. Set says what it wants when it is given
// something else.
type Value interface {
	Set(text string) error
	String() string
	Type() string
}

// text is any string.
type text struct{ to *string }

func (v text) String() string        { return *v.to }
func (v text) Type() string          { return "string" }
func (v text) Set(text string) error { *v.to = text; return nil }

// localPath is the name of a file or directory.
type localPath struct{ text }

func (v localPath) Set(text string) (err error) {
	*v.to, err = userpath.Expand(text)
	return err
}

// label is a name of a cluster, a node or a zone.
type label struct{ to *string }

// maxLabel is the most letters that a name has.
const maxLabel = 64

func (v label) String() string { return *v.to }
func (v label) Type() string   { return "name" }
func (v label) Set(text string) error {
	for _, r := range text {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '-', r == '_', r == '.':
		default:
			return fmt.Errorf("invalid character %q: want letters, digits, '-', '_' or '.'", r)
		}
	}
	if len(text) > maxLabel {
		return fmt.Errorf("want at most %d characters", maxLabel)
	}
	*v.to = text
	return nil
}

// flag is true or false.
type flag struct{ to *bool }

func (v flag) String() string { return strconv.FormatBool(*v.to) }
func (v flag) Type() string   { return "bool" }
func (v flag) Set(text string) error {
	if value, ok := parseBool(text); ok {
		*v.to = value
		return nil
	}
	return errors.New("want true or false")
}

// number is a whole number of at least 0.
type number struct{ to *int }

func (v number) String() string { return strconv.Itoa(*v.to) }
func (v number) Type() string   { return "number" }
func (v number) Set(text string) error {
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return errors.New("want a whole number")
	}
	*v.to = int(n)
	return nil
}

// period is a time that is taken.
type period struct{ to *time.Duration }

func (v period) String() string { return v.to.String() }
func (v period) Type() string   { return "duration" }
func (v period) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return errors.New("want a duration such as 500ms, 30s or 5m")
	}
	*v.to = d
	return nil
}

// delay is a period that may be 0.
type delay struct{ period }

func (v delay) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d != 0 {
		return v.period.Set(text)
	}
	*v.to = 0
	return nil
}

// Size is an amount of memory.
type Size struct{ To *int64 }

var sizeUnits = []struct {
	suffix string
	bytes  int64
}{{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"B", 1}}

// String is the size in the largest unit that gives a whole number.
func (v Size) String() string {
	for _, u := range []int{2, 1, 0} {
		if unit := sizeUnits[u]; *v.To > 0 && *v.To%unit.bytes == 0 {
			return fmt.Sprintf("%d%s", *v.To/unit.bytes, unit.suffix)
		}
	}
	return fmt.Sprintf("%dB", *v.To)
}

// Type is part of [Value].
func (v Size) Type() string { return "size" }

// Set is part of [Value].
func (v Size) Set(text string) error {
	for _, u := range sizeUnits {
		digits, ok := strings.CutSuffix(text, u.suffix)
		if !ok {
			continue
		}
		n, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 63)
		if err != nil || n == 0 || n > uint64(1<<62)/uint64(u.bytes) {
			break
		}
		*v.To = int64(n) * u.bytes
		return nil
	}
	return errors.New("want a size such as 256MiB or 1GiB")
}

// address is a HOST:PORT to listen at, where port 0 takes any that is free, or one to be reached at.
type address struct {
	to *string
	// called: others call it, so it needs a host and a port. Empty is allowed.
	called bool
}

const anAddress = "127.0.0.1:7080"

func (v address) String() string { return *v.to }
func (v address) Type() string   { return "HOST:PORT" }
func (v address) Set(text string) error {
	if v.called && text == "" {
		*v.to = ""
		return nil
	}
	if err := checkAddress(text, v.called); err != nil {
		return err
	}
	*v.to = text
	return nil
}

// checkAddress says what is wrong with a HOST:PORT; called needs a host and a port that can be called.
func checkAddress(text string, called bool) error {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return fmt.Errorf("want HOST:PORT, for example %s", anAddress)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	switch {
	case called && (err != nil || n == 0 || host == ""):
		return fmt.Errorf("want a host and a port from 1 to 65535, for example %s", anAddress)
	case err != nil:
		return fmt.Errorf("want a port from 0 to 65535, for example %s", anAddress)
	case called && netaddr.IsWildcard(host):
		return fmt.Errorf("%s is a wildcard address: want a host that others can connect to", host)
	}
	return nil
}

// addresses are a list of HOST:PORT to call.
type addresses struct {
	to  *[]string
	set *bool // the first Set replaces the default, the next ones add
}

func (v addresses) String() string { return strings.Join(*v.to, ",") }
func (v addresses) Type() string   { return "HOST:PORT,…" }
func (v addresses) Set(text string) error {
	var list []string
	for one := range strings.SplitSeq(text, ",") {
		one = strings.TrimSpace(one)
		if one == "" {
			continue
		}
		if err := checkAddress(one, true); err != nil {
			return err
		}
		list = append(list, one)
	}
	if *v.set {
		list = append(*v.to, list...)
	}
	*v.to, *v.set = list, true
	return nil
}

// limits are values by the name of a limit. What values there are, others know.
type limits struct{ to *map[string]string }

func (v limits) String() string {
	var pairs []string
	for name, value := range *v.to {
		pairs = append(pairs, name+"="+value)
	}
	sort.Strings(pairs)
	return strings.Join(pairs, ",")
}
func (v limits) Type() string { return "NAME=VALUE" }
func (v limits) Set(text string) error {
	for pair := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return fmt.Errorf("%s must be formatted as key=value", excerpt.Of(pair))
		}
		if *v.to == nil {
			*v.to = map[string]string{}
		}
		(*v.to)[name] = value
	}
	return nil
}

// level is a level of log lines.
type level struct{ to *slog.Level }

func (v level) String() string { return strings.ToLower(v.to.String()) }
func (v level) Type() string   { return "level" }
func (v level) Set(text string) error {
	for _, l := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if strings.EqualFold(text, l.String()) {
			*v.to = l
			return nil
		}
	}
	return errors.New("want debug, info, warn or error")
}

// choice is one of a few words.
type choice struct {
	to    *string
	words []string
}

func (v choice) String() string { return *v.to }
func (v choice) Type() string   { return "format" }
func (v choice) Set(text string) error {
	for _, w := range v.words {
		if strings.EqualFold(text, w) {
			*v.to = w
			return nil
		}
	}
	return errors.New("want " + strings.Join(v.words, " or "))
}
