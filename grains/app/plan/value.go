package plan

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ToProto converts a value of a [Row].
func ToProto(value any) *appv1.Value {
	out := &appv1.Value{}
	switch v := value.(type) {
	case string:
		out.Kind = &appv1.Value_StringValue{StringValue: v}
	case int64:
		out.Kind = &appv1.Value_IntValue{IntValue: v}
	case float64:
		out.Kind = &appv1.Value_DoubleValue{DoubleValue: v}
	case bool:
		out.Kind = &appv1.Value_BoolValue{BoolValue: v}
	case time.Time:
		out.Kind = &appv1.Value_TimeValue{TimeValue: timestamppb.New(v)}
	case []any:
		list := &appv1.ValueList{Values: make([]*appv1.Value, len(v))}
		for i := range v {
			list.Values[i] = ToProto(v[i])
		}
		out.Kind = &appv1.Value_ListValue{ListValue: list}
	}
	return out
}

// FromProto reverses [ToProto]. encoding/json writes the result as plain JSON.
func FromProto(value *appv1.Value) any {
	switch v := value.GetKind().(type) {
	case *appv1.Value_StringValue:
		return v.StringValue
	case *appv1.Value_IntValue:
		return v.IntValue
	case *appv1.Value_DoubleValue:
		return v.DoubleValue
	case *appv1.Value_BoolValue:
		return v.BoolValue
	case *appv1.Value_TimeValue:
		return v.TimeValue.AsTime()
	case *appv1.Value_ListValue:
		list := make([]any, len(v.ListValue.GetValues()))
		for i := range list {
			list[i] = FromProto(v.ListValue.Values[i])
		}
		return list
	}
	return nil
}

// Append adds a value to a row of the API.
func Append(row *appv1.FeatureRow, value any, precision aggregate.Precision) {
	appendProto(row, ToProto(value), precision)
}

func appendProto(row *appv1.FeatureRow, value *appv1.Value, precision aggregate.Precision) {
	switch i := uint32(len(row.Values)); precision {
	case aggregate.Approximate:
		row.Approximate = append(row.Approximate, i)
	case aggregate.Incomplete:
		row.Incomplete = append(row.Incomplete, i)
	case aggregate.Cut:
		row.Incomplete = append(row.Incomplete, i)
		row.Cut = append(row.Cut, i)
	}
	row.Values = append(row.Values, value)
}
