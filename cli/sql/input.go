package sql

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/charset"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const maxStatementBytes = 1 << 20

// sqlInput holds the flags that describe a query.
type sqlInput struct {
	file, at   string
	parameters []string
}

func (in *sqlInput) addTo(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&in.file, "file", "f", "", "read the statement from this `file`; - is standard input")
	cmd.Flags().StringArrayVarP(&in.parameters, "param", "p", nil, "bind a parameter, as `NAME=VALUE`; repeatable")
}

func (in *sqlInput) addAt(cmd *cobra.Command) {
	cmd.Flags().StringVar(&in.at, "at", "", "read the data as of this journal `time`, or an age such as 10m")
}

func oneStatement(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return cli.Usage(cmd, "%s takes one argument, got %d; put the statement in quotes", cmd.CommandPath(), len(args))
	}
	return nil
}

// request returns a request without its statement.
func (in *sqlInput) request(cmd *cobra.Command) (*sqlv1.StreamQueryRequest, error) {
	parameters, err := parseParameters(in.parameters)
	if err != nil {
		return nil, cli.Usage(cmd, "%v", err)
	}
	request := &sqlv1.StreamQueryRequest{Parameters: parameters}
	if cmd.Flags().Changed("at") {
		at, err := cli.ParseMoment(in.at, time.Now())
		if err != nil {
			return nil, cli.Usage(cmd, "--at: %v", err)
		}
		request.At = timestamppb.New(at)
	}
	return request, nil
}

// readStatement returns the request for the statement in args, the file or standard input.
func readStatement(a *cli.App, cmd *cobra.Command, in *sqlInput, args []string) (*sqlv1.StreamQueryRequest, error) {
	request, err := in.request(cmd)
	switch {
	case err != nil:
		return nil, err
	case len(args) > 0 && in.file != "":
		return nil, cli.Usage(cmd, "pass a statement or --file, not both")
	case len(args) > 0 && args[0] != "-":
		request.Sql = args[0]
	case len(args) > 0 || in.file != "" || !a.Screen.InTerminal:
		request.Sql, err = readUntilDone(cmd.Context(), func() (string, error) { return readSQLFile(a, in.file) })
	}
	switch {
	case err != nil:
		return nil, err
	case strings.TrimSpace(request.Sql) == "":
		return nil, cli.Usage(cmd, "no statement: pass one as the argument, with --file or on standard input")
	case !utf8.ValidString(request.Sql) || strings.ContainsRune(request.Sql, 0):
		return nil, cli.Usage(cmd, "%w", charset.ErrNotUTF8)
	}
	return request, nil
}

func readSQLFile(a *cli.App, path string) (string, error) {
	in, err := a.Open(cmp.Or(path, "-"))
	if err != nil {
		return "", err
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(charset.Reader(in), maxStatementBytes+1))
	if len(text) > maxStatementBytes {
		return "", errors.New("the statement is larger than 1 MiB")
	}
	return string(text), err
}

// readUntilDone abandons a read when ctx ends, because a read of standard input cannot be canceled.
func readUntilDone(ctx context.Context, read func() (string, error)) (string, error) {
	var text string
	done := make(chan error, 1)
	go func() {
		var err error
		text, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return text, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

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
		t, err := cli.ParseMoment(text, time.Now())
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
