package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// value is the [pflag.Value] of a field of [Config]. Files and variables are parsed by it too, because mapstructure
// reads 016 as 14 and an empty text as 0, and refuses yes and off.
type value[T any] struct {
	to *T
	// kind names the value in --help.
	kind string
	// parse returns an error that says what it wants.
	parse  func(string) (T, error)
	format func(T) string
}

func (v value[T]) Type() string   { return v.kind }
func (v value[T]) String() string { return v.format(*v.to) }

func (v value[T]) Set(text string) error {
	parsed, err := v.parse(text)
	if err == nil {
		*v.to = parsed
	}
	return err
}

// want returns a parser's error, or nil if the text is valid.
func want(valid bool, format string, args ...any) error {
	if valid {
		return nil
	}
	return fmt.Errorf("want "+format, args...)
}

// zeroIs gives a value's zero a word, such as auto.
func zeroIs[T comparable](word string, v value[T]) value[T] {
	var zero T
	return value[T]{v.to, v.kind, func(text string) (T, error) {
		if strings.EqualFold(text, word) {
			return zero, nil
		}
		parsed, err := v.parse(text)
		if err != nil {
			err = fmt.Errorf("%w, or %s", err, word)
		}
		return parsed, err
	}, func(t T) string {
		if t == zero {
			return word
		}
		return v.format(t)
	}}
}

// checked adds a condition to a value.
func checked[T any](v value[T], check func(T) error) value[T] {
	return value[T]{v.to, v.kind, func(text string) (T, error) {
		parsed, err := v.parse(text)
		return parsed, cmp.Or(err, check(parsed))
	}, v.format}
}

func atLeast[T cmp.Ordered](least T, v value[T]) value[T] {
	return checked(v, func(t T) error { return want(t >= least, "at least %s", v.format(least)) })
}

func between[T cmp.Ordered](least, most T, v value[T]) value[T] {
	return checked(v, func(t T) error {
		return want(t >= least && t <= most, "%s to %s", v.format(least), v.format(most))
	})
}

// word is a string that parse checks or normalizes.
func word(to *string, kind string, parse func(string) (string, error)) value[string] {
	return value[string]{to, kind, parse, func(s string) string { return s }}
}

func text(to *string) value[string] {
	return word(to, "string", func(s string) (string, error) { return s, nil })
}

// choice is one of a few words, in any case.
func choice(to *string, words ...string) value[string] {
	return word(to, "word", func(text string) (string, error) {
		text = strings.ToLower(text)
		return text, want(slices.Contains(words, text), "%s", strings.Join(words, " or "))
	})
}

// list is separated by commas or spaces.
func list(to *[]string, kind string, parse func(string) (string, error)) value[[]string] {
	return value[[]string]{to, kind, func(text string) (_ []string, err error) {
		items := strings.Fields(strings.ReplaceAll(text, ",", " "))
		for i, item := range items {
			if items[i], err = parse(item); err != nil {
				return nil, fmt.Errorf("item %d: %w", i+1, err)
			}
		}
		return items, nil
	}, func(items []string) string { return strings.Join(items, ",") }}
}

// boolean accepts the words of YAML 1.1, which include those of YAML 1.2, in any case.
func boolean(to *bool) value[bool] {
	return value[bool]{to, "bool", func(text string) (bool, error) {
		switch strings.ToLower(text) {
		case "true", "yes", "y", "on":
			return true, nil
		case "false", "no", "n", "off":
			return false, nil
		}
		return false, errors.New("want true or false")
	}, strconv.FormatBool}
}

// number is decimal, also with a leading zero, and not negative.
func number(to *int) value[int] {
	return value[int]{to, "number", func(text string) (int, error) {
		n, err := strconv.ParseUint(text, 10, 31)
		return int(n), want(err == nil, "a whole number")
	}, strconv.Itoa}
}

func formatFloat(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

func fraction(to *float64) value[float64] {
	return value[float64]{to, "fraction", func(text string) (float64, error) {
		f, err := strconv.ParseFloat(text, 64)
		return f, want(err == nil && f >= 0 && f <= 1, "a number from 0 to 1")
	}, formatFloat}
}
