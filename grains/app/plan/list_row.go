package plan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var errorText = regexp.MustCompile(`(?i)^(?:HTTP/[\d.]+ \d{3}|error(?: code)?: |upstream connect error|` +
	`(?:[45]\d\d\W+)?(?:(?:page )?not found|bad (?:gateway|request)|service unavailable|internal server error|` +
	`too many requests|gateway time-?out|access denied|rate limit exceeded|no healthy upstream)\W*$|` +
	`40[13]\W+(?:forbidden|unauthorized))`)

// IsErrorText reports whether the first key of a list looks like the response to a failed download.
func IsErrorText(key string) bool { return errorText.MatchString(key) }

// maxRowBytes bounds the values of a list's row, as JSON.
const maxRowBytes = 1024

// RowError says which of some rows of a list is invalid.
type RowError struct {
	Index int
	Err   error
}

func (e *RowError) Error() string { return fmt.Sprintf("row %d: %v", e.Index+1, e.Err) }

// ListFormat converts between the rows of clients, which follow the declaration of a list, and its stored rows.
// Columns correspond by name.
type ListFormat struct{ Declared, Stored *appv1.ListSpec }

// Extended returns a format that stores every declared column, and leaves the stored ones in their places.
func (f ListFormat) Extended() ListFormat {
	f.Stored = proto.CloneOf(f.Stored)
	for _, c := range f.Declared.Columns {
		if spec.Index(f.Stored.Columns, c.Name) < 0 {
			f.Stored.Columns = append(f.Stored.Columns, c)
		}
	}
	return f
}

// ParseAll returns rows in their order. Its error is a [*RowError].
func (f ListFormat) ParseAll(rows []*appv1.ListRow) (_ []table.Row, err error) {
	parsed := make([]table.Row, len(rows))
	for i, row := range rows {
		parsed[i], err = f.Parse(row)
		if err != nil {
			return nil, &RowError{i, err}
		}
	}
	return parsed, nil
}

// Parse checks a client's row. Every declared column must be stored.
func (f ListFormat) Parse(row *appv1.ListRow) (table.Row, error) {
	return f.Merge(row, func(string) table.Row { return table.Row{} })
}

// Merge is [ListFormat.Parse], but takes the columns that the row omits from the earlier row of its stored key.
func (f ListFormat) Merge(row *appv1.ListRow, earlier func(key string) table.Row) (table.Row, error) {
	key, err := table.ParseKey(f.Stored, row.GetKey())
	if err != nil {
		return table.Row{}, err
	}
	values, err := f.parseValues(cmp.Or(row.Json, "{}"), earlier(key))
	if err != nil {
		return table.Row{}, fmt.Errorf("key %q: %w", excerpt.Of(row.Key), err)
	}
	return table.Row{Key: key, Values: values}, nil
}

func (f ListFormat) parseValues(text string, earlier table.Row) (string, error) {
	object := gjson.Parse(text)
	if !object.IsObject() || !utf8.ValidString(text) || !json.Valid([]byte(text)) {
		return "", errors.New("the values must be a JSON object")
	}
	values := make([]any, len(f.Stored.Columns))
	for i, stored := range gjson.Parse(earlier.Values).ForEach {
		if stored.Type != gjson.Null {
			values[i.Int()] = json.RawMessage(stored.Raw)
		}
	}
	for name, member := range object.ForEach {
		column := spec.Find(f.Declared.Columns, name.Str)
		if column == nil {
			return "", errors.New(spelling.Unknown("column", name.Str, spec.Names(f.Declared.Columns)))
		}
		value, ok := Convert(member, column.Type)
		if !ok || column.Type == appv1.Type_TYPE_TIME && IsDateNumber(member, false) {
			return "", fmt.Errorf("%s must be %s; got %q", column.Name, Wanted(column.Type), excerpt.Of(member.String()))
		}
		values[spec.Index(f.Stored.Columns, column.Name)] = value
	}
	for len(values) > 0 && values[len(values)-1] == nil {
		values = values[:len(values)-1]
	}
	stored, err := json.Marshal(values)
	if len(stored) > maxRowBytes {
		return "", fmt.Errorf("the values have %d bytes; at most %d are allowed", len(stored), maxRowBytes)
	}
	return string(stored), err
}

// Values returns those of the declared columns. It leaves out a null, and a value that does not fit its type.
func (f ListFormat) Values(row table.Row) map[string]any {
	values := map[string]any{}
	for i, stored := range gjson.Parse(row.Values).ForEach {
		column := spec.Find(f.Declared.Columns, f.Stored.Columns[i.Int()].Name)
		if column == nil {
			continue
		}
		if stored.Type == gjson.Number && column.Type == appv1.Type_TYPE_DOUBLE { // saves parsing it again
			values[column.Name] = stored.Num
		} else if value, _ := Convert(stored, column.Type); value != nil {
			values[column.Name] = value
		}
	}
	return values
}

// Format reverses [ListFormat.Parse].
func (f ListFormat) Format(row table.Row) *appv1.ListRow {
	values, _ := json.Marshal(f.Values(row)) // they were read from JSON
	return &appv1.ListRow{Key: table.FormatKey(row.Key), Json: string(values)}
}
