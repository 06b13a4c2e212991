package commands

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const parameterHelp = `-p NAME=VALUE binds :NAME, and -p 1=VALUE the first question mark. Values such as 42, 1.5 and
true are numbers; 007 and words are text. -p NAME:TYPE=VALUE sets the type: text, integer, real, boolean, timestamp,
blob (in hex) or null.`

var (
	plainDecimal = regexp.MustCompile(`^-?(0|[1-9]\d*)?\.\d+$`)
	// These could be ids or phone numbers, and the wrong type would silently match other rows.
	ambiguousValue = regexp.MustCompile(`^(?i:null|\+[\d.]+|[-+]?[\d.]+e[-+]?\d+)$`)
)

func parseParameters(flags []string) (all []*sqlv1.Parameter, _ error) {
	positional := 0
	for _, flag := range flags {
		left, text, found := strings.Cut(flag, "=")
		name, typeName, _ := strings.Cut(strings.TrimLeft(left, ":@$?"), ":")
		if !found || name == "" || !utf8.ValidString(flag) {
			return nil, fmt.Errorf("--param %q: want NAME=VALUE or NAME:TYPE=VALUE, in UTF-8", flag)
		}
		value, err := parseSQLValue(typeName, text)
		if err != nil {
			return nil, fmt.Errorf("--param %q: %w", flag, err)
		}
		if n, err := strconv.Atoi(name); err == nil {
			if positional++; n != positional {
				return nil, fmt.Errorf("--param %q: pass numbered parameters in order, from 1", flag)
			}
			name = ""
		}
		all = append(all, &sqlv1.Parameter{Name: name, Value: value})
	}
	return all, nil
}

func parseSQLValue(typeName, text string) (*sqlv1.Value, error) {
	switch strings.ToLower(typeName) {
	case "":
		return inferSQLValue(text)
	case "text":
		return sqlText(text), nil
	case "integer", "int":
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return sqlInteger(n), nil
		}
	case "real":
		if f, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(f) {
			return &sqlv1.Value{Kind: &sqlv1.Value_Real{Real: f}}, nil
		}
	case "boolean", "bool":
		if b, err := strconv.ParseBool(text); b {
			return sqlInteger(1), nil
		} else if err == nil {
			return sqlInteger(0), nil
		}
	case "timestamp", "time":
		t, err := parseMoment(text, time.Now())
		return sqlText(t.Format(time.DateTime + ".999999999")), err
	case "blob":
		if b, err := hex.DecodeString(text); err == nil {
			return &sqlv1.Value{Kind: &sqlv1.Value_Blob{Blob: b}}, nil
		}
	case "null":
		if text == "" || strings.EqualFold(text, "null") {
			return &sqlv1.Value{}, nil
		}
	default:
		return nil, errors.New("unknown type: want text, integer, real, boolean, timestamp, blob or null")
	}
	return nil, fmt.Errorf("not a valid %s", typeName)
}

func inferSQLValue(text string) (*sqlv1.Value, error) {
	switch n, _ := strconv.ParseInt(text, 10, 64); {
	case strconv.FormatInt(n, 10) == text:
		return sqlInteger(n), nil
	case plainDecimal.MatchString(text):
		return parseSQLValue("real", text)
	case strings.EqualFold(text, "true"), strings.EqualFold(text, "false"):
		return parseSQLValue("boolean", strings.ToLower(text))
	case ambiguousValue.MatchString(text):
		return nil, errors.New("the type is ambiguous; write NAME:text=, NAME:real= or NAME:null=")
	}
	return sqlText(text), nil
}

func sqlText(s string) *sqlv1.Value   { return &sqlv1.Value{Kind: &sqlv1.Value_Text{Text: s}} }
func sqlInteger(n int64) *sqlv1.Value { return &sqlv1.Value{Kind: &sqlv1.Value_Integer{Integer: n}} }
