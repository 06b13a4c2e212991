package sql

import (
	"regexp"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sqlcheck"
)

// Check refuses a statement that SQLite would evaluate in a misleading way, such as arithmetic on a time. It is not
// part of [Prepare], because it needs the parameters, and because a stored view must keep running.
func (c *Catalog) Check(statement string, parameters []*sqlv1.Parameter) error {
	mistake := sqlcheck.Check(plainSpaces(statement), c.schema, parameters).Mistake
	if mistake != "" {
		return invalid("%s", mistake)
	}
	return nil
}

// Check is [Catalog.Check] for this statement.
func (s *Statement) Check(parameters []*sqlv1.Parameter) error {
	return s.catalog.Check(s.text, parameters)
}

func (c *Catalog) schema(table string) (columns []sqlcheck.Column) {
	t := c.Table(table)
	if t == nil {
		return nil
	}
	for _, own := range t.columns {
		declared := declaredTypes[own.declared]
		if t.Type == sqlv1.TableType_TABLE_TYPE_TOPIC && own.name == "data" { // a message may be a number
			declared = sqlv1.ColumnType_COLUMN_TYPE_UNSPECIFIED
		}
		columns = append(columns, sqlcheck.Column{Name: own.name, Type: declared, Hidden: own.hidden, Choices: own.choices})
	}
	return columns
}

var mayMatchColumns = regexp.MustCompile(`(?i)\b(using|natural|union|except|intersect)\b`)

// mixedTimes returns [sqlcheck.Report.MixedTimes].
func (c *Catalog) mixedTimes(statement string) []int {
	if !mayMatchColumns.MatchString(statement) {
		return nil
	}
	return sqlcheck.Check(statement, c.schema, nil).MixedTimes
}

var mayUseCalendar = regexp.MustCompile(`(?i)date_|timezone|now`)

// checkCalendar refuses a bad unit or zone even if no row reaches it, and declares computed times as timestamps.
func (s *Statement) checkCalendar() error {
	if !mayUseCalendar.MatchString(s.text) {
		return nil
	}
	report := sqlcheck.Check(s.text, s.catalog.schema, nil)
	if report.Err != nil {
		return invalid("%v", report.Err)
	}
	for _, i := range report.Timestamps {
		if i < len(s.Columns) {
			s.Columns[i].Type = sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP
		}
	}
	return nil
}
