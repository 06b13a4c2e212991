package commands

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // --timezone must work in a minimal container

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/dataset"
)

// inputFlags are the flags of every command that reads a data file.
type inputFlags struct {
	dataset.Options
	rejects string
}

func (in *inputFlags) addFileFlags(cmd *cobra.Command) {
	in.Map, in.Set = map[string]string{}, map[string]string{}
	f := cmd.Flags()
	f.Func("map", "read a field from a column, as `field=column`; repeatable", in.setMap)
	f.Func("set", "give a field one value for all rows, as `field=value`; repeatable",
		func(text string) error { return assignField(in.Set, text) })
	f.StringArrayVar(&in.Where, "where", nil, "read only rows that meet a `condition`, as in Status=Paid; repeatable")
	f.StringArrayVar(&in.Ignore, "ignore", nil, "do not use this `column`, even if it changes a row's meaning; repeatable")
	f.StringVar(&in.Sheet, "sheet", "", "`name` of the sheet in a workbook (default: the only one that fits)")
	f.StringVar(&in.Member, "member", "", "`name` of the file in a ZIP archive, or of the array in a JSON object")
	f.StringSliceVar(&in.Columns, "columns", nil, "column `names` of a file without a header")
	f.StringSliceVar(&in.Null, "null", nil, "`words` that mark a missing value (default: NULL, NaN and similar)")
	f.Func("delimiter", "cell `separator`, or tab (default: detected)", in.setDelimiter)
	f.StringVar(&in.Encoding, "encoding", "", "character `set` other than UTF-8 or UTF-16, such as windows-1252")
	choiceFlag(cmd, &in.Decimal, "decimal", "decimal `mark`", "point", "comma")
	choiceFlag(cmd, &in.DateOrder, "date-order", "`order` of dates such as 03/04/2024", "dmy", "mdy", "ymd")
	choiceFlag(cmd, &in.TimeUnit, "time-unit", "`unit` of numeric times", "s", "ms", "us", "ns", "excel", "yymmdd")
	f.Func("timezone", "`zone` of times without an offset, such as Europe/Paris (default UTC)", in.setTimezone)
	f.StringVar(&in.rejects, "rejects", "", "skip bad rows and write them to this CSV `file`")
}

func (in *inputFlags) addTransactionFlags(cmd *cobra.Command) {
	in.addFileFlags(cmd)
	choiceFlag(cmd, &in.AmountUnit, "amount-unit", "`unit` of amounts, as in dollars or cents", "major", "minor")
	choiceFlag(cmd, &in.Charges, "charges", "`sign` or side of purchases", "positive", "negative", "debit", "credit")
	cmd.Flags().StringArrayVar(&in.RefundIf, "refund-if", nil, "`condition` that marks a refund, as for --where")
	cmd.Flags().BoolVar(&in.Round, "round", false, "round amounts to the currency's minor unit")
}

func (in *inputFlags) addRatingFlags(cmd *cobra.Command) {
	in.addFileFlags(cmd)
	cmd.Flags().UintVar(&in.Scale, "scale", 5, "highest possible `rating`")
}

// setMap also accepts a comma-separated list, unless the comma belongs to a column name.
func (in *inputFlags) setMap(text string) error {
	pairs := strings.Split(text, ",")
	if strings.Count(text, "=") != len(pairs) {
		pairs = []string{text}
	}
	for _, pair := range pairs {
		if err := assignField(in.Map, pair); err != nil {
			return err
		}
	}
	return nil
}

func assignField(to map[string]string, pair string) error {
	field, value, ok := strings.Cut(pair, "=")
	if !ok {
		return errors.New("want a field name followed by =")
	}
	if _, taken := to[field]; taken {
		return fmt.Errorf("field %s is given twice", field)
	}
	to[field] = value
	return nil
}

func (in *inputFlags) setDelimiter(text string) error {
	if text == "" || strings.ContainsAny(text, "\"\r\n") {
		return errors.New("want a separator such as ';' or tab")
	}
	if in.Delimiter = text; text == "tab" || text == `\t` {
		in.Delimiter = "\t"
	}
	return nil
}

func (in *inputFlags) setTimezone(text string) (err error) {
	if at, err := time.Parse("-07:00", text); err == nil {
		_, offset := at.Zone()
		in.Location = time.FixedZone(text, offset)
		return nil
	}
	if in.Location, err = time.LoadLocation(text); err != nil {
		return errors.New("want a zone such as Europe/Paris, Local or +02:00")
	}
	return nil
}

func choiceFlag(cmd *cobra.Command, value *string, name, usage string, choices ...string) {
	last := len(choices) - 1
	list := strings.Join(choices[:last], ", ") + " or " + choices[last]
	cmd.Flags().Func(name, usage+": "+list, func(text string) error {
		if *value = strings.ToLower(text); !slices.Contains(choices, *value) {
			return errors.New("want " + list)
		}
		return nil
	})
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp))
}
