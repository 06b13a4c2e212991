package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/export"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const dotHelp = `.tables [TEXT]   List the tables with TEXT in their name, or all but unused samples
.schema [TABLE]  Show the columns of a table, or of all tables
.help            Show this list

At the prompt:
.mode FORMAT     Print results as table, json or csv
.quit            Exit, like Ctrl-D

End a statement with a semicolon. Ctrl-C cancels a query or discards the input.
The up and down keys recall earlier statements.
`

// describe runs the dot commands that also work outside the prompt.
func (c *sqlClient) describe(ctx context.Context, words []string) error {
	command, name := words[0], strings.Trim(strings.Join(words[1:], " "), `"'`)
	switch command {
	case ".help":
		_, err := fmt.Fprint(c.Out, dotHelp)
		return err
	case ".tables", ".schema":
	default:
		return cli.Fail(".help lists the commands", "unknown command %.40q", command)
	}
	tables, err := c.listTables(ctx)
	if err != nil {
		return err
	}
	switch {
	case command == ".schema":
		return c.printSchema(tables, name)
	case name == "" && !c.JSON() && c.Format != formatCSV:
		return c.printUsedTables(ctx, tables)
	}
	return c.printTables(tables, name)
}

// printUsedTables leaves out the tables of the kinds that `granary kind ls` leaves out.
func (c *sqlClient) printUsedTables(ctx context.Context, tables []*sqlv1.Table) error {
	call := c.conn.Call("list tables")
	kinds, _ := cli.FetchKinds(ctx, call) // without them, every table is listed
	used := map[string]bool{}             // by the name of a kind or of its stream
	for _, k := range kinds {
		isUsed := !cli.IsUnusedSample(ctx, call, k)
		for _, source := range append([]string{k.GetName()}, k.GetStreams()...) {
			used[source] = used[source] || isUsed
		}
	}
	shown := slices.DeleteFunc(slices.Clone(tables), func(t *sqlv1.Table) bool {
		isUsed, ofKind := used[t.Source]
		return ofKind && !isUsed && t.Type != sqlv1.TableType_TABLE_TYPE_TOPIC
	})
	err := c.printTables(shown, "")
	if hidden := len(tables) - len(shown); hidden > 0 {
		fmt.Fprintf(c.Err, ".tables TEXT also searches %s of unused sample or helper kinds\n", cli.Plural(hidden, "table"))
	}
	return err
}

func (c *sqlClient) printTables(tables []*sqlv1.Table, part string) error {
	var rows [][]string
	for _, t := range tables {
		if strings.Contains(strings.ToLower(t.Name), strings.ToLower(part)) {
			rows = append(rows, []string{t.Name, t.Description})
		}
	}
	return c.printTextRows(rows, "table", "description")
}

func (c *sqlClient) printSchema(tables []*sqlv1.Table, name string) error {
	var rows [][]string
	for _, t := range tables {
		if name == "" || strings.EqualFold(t.Name, name) {
			for _, column := range t.Columns {
				rows = append(rows, []string{t.Name, column.Name, export.TypeName(column.Type)})
			}
		}
	}
	if rows == nil && name != "" {
		return cli.Fail(cli.TablesHint, "unknown table %.80q", name)
	}
	return c.printTextRows(rows, "table", "column", "type")
}

func (c *sqlClient) printTextRows(rows [][]string, names ...string) error {
	var columns []*sqlv1.Column
	for _, name := range names {
		columns = append(columns, &sqlv1.Column{Name: name})
	}
	w := c.newRowWriter(columns)
	for _, row := range rows {
		var values []*sqlv1.Value
		for _, text := range row {
			values = append(values, sqlText(text))
		}
		if err := w.row(values); err != nil {
			return err
		}
	}
	return w.flush()
}
