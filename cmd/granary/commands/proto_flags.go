package commands

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"
)

// enumFlag sets a protobuf enum whose values, from 1, have these names.
type enumFlag[E ~int32] struct {
	to    *E
	names []string
}

func (f enumFlag[E]) Type() string   { return "name" }
func (f enumFlag[E]) String() string { return enumText(*f.to, f.names) }
func (f enumFlag[E]) Set(text string) error {
	i := slices.Index(f.names, text)
	if i < 0 {
		return errors.New("want one of " + strings.Join(f.names, ", "))
	}
	*f.to = E(i + 1)
	return nil
}

func enumText[E ~int32](value E, names []string) string {
	if value < 1 || int(value) > len(names) {
		return strconv.Itoa(int(value))
	}
	return names[value-1]
}

// durationFlag sets an optional protobuf duration, and accepts days.
type durationFlag struct{ to **durationpb.Duration }

func (f durationFlag) Type() string   { return "duration" }
func (f durationFlag) String() string { return optionalDuration(*f.to) }
func (f durationFlag) Set(text string) error {
	d, err := parseAge(text)
	if err != nil || d <= 0 {
		return errors.New("want a positive duration such as 30s, 12h or 7d")
	}
	*f.to = durationpb.New(d)
	return nil
}

func optionalDuration(d *durationpb.Duration) string {
	if d == nil {
		return ""
	}
	return d.AsDuration().String()
}
