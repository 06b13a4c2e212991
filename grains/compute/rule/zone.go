package rule

import (
	"slices"

	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/granary-dev/granary/internal/calendar"
)

var timeAccessors = []string{
	overloads.TimeGetFullYear, overloads.TimeGetMonth, overloads.TimeGetDayOfYear, overloads.TimeGetDate,
	overloads.TimeGetDayOfMonth, overloads.TimeGetDayOfWeek, overloads.TimeGetHours, overloads.TimeGetMinutes,
	overloads.TimeGetSeconds, overloads.TimeGetMilliseconds,
}

// takesZone reports whether the last of a call's arguments, which include its receiver, is a time zone.
func takesZone(function string, args int) bool {
	return args == 2 && slices.Contains(timeAccessors, function)
}

func inZone(accessor string) operator {
	return func(_ *evaluation, args []ref.Val) ref.Val {
		at, isTime := args[0].(types.Timestamp)
		name, isText := args[1].(types.String)
		zone := calendar.FindZone(string(name))
		if !isTime || !isText || zone == nil {
			return errNull
		}
		return types.Timestamp{Time: at.In(zone)}.Receive(accessor, "", nil)
	}
}
