package feast

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/serve/read"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/feast/v1"
)

var route = api.NewRoute("POST /get-online-features", parse, render)

// parse ignores unknown members, as Feast does, so that its later clients work.
func parse(_ *http.Request, body []byte, req *pb.GetOnlineFeaturesRequest) error {
	var in struct {
		Features         []string
		Entities         map[string]json.RawMessage
		FeatureService   string `json:"feature_service"`
		FullFeatureNames bool   `json:"full_feature_names"`
	}
	if err := json.Unmarshal(body, &in); err != nil {
		return answer.Invalid(answer.MalformedRequest, "body",
			`want {"features": ["VIEW:FEATURE"], "entities": {"JOIN_KEY": [VALUE]}}: %s`, excerpt.Message(err.Error(), 256))
	}
	req.Features, req.FeatureService, req.FullFeatureNames = in.Features, in.FeatureService, in.FullFeatureNames
	room := read.MaxValues
	for _, name := range slices.Sorted(maps.Keys(in.Entities)) {
		column, err := parseColumn(name, in.Entities[name], room)
		if err != nil {
			return err
		}
		req.Entities, room = append(req.Entities, column), room-len(column.Values)
	}
	return nil
}

// parseColumn takes valid JSON. It stops at the limit, because a value takes far more memory than its text.
func parseColumn(name string, list []byte, limit int) (*pb.Column, error) {
	column, d := &pb.Column{Name: name}, json.NewDecoder(bytes.NewReader(list))
	if d.UseNumber(); list[0] != '[' {
		return nil, answer.Invalid(answer.MalformedRequest, "entities."+excerpt.Of(name), "want a list")
	}
	for _, _ = d.Token(); d.More(); {
		if len(column.Values) == limit {
			return nil, errTooLarge()
		}
		token, err := d.Token()
		value := &appv1.Value{}
		switch v := token.(type) {
		case string:
			value.Kind = &appv1.Value_StringValue{StringValue: v}
		case bool:
			value.Kind = &appv1.Value_BoolValue{BoolValue: v}
		case json.Number:
			integer := &appv1.Value_IntValue{}
			integer.IntValue, err = v.Int64()
			value.Kind = integer
		}
		if err != nil || value.Kind == nil {
			return nil, errNotAKey(name, len(column.Values))
		}
		column.Values = append(column.Values, value)
	}
	return column, nil
}

type result struct {
	Values     []any    `json:"values"`
	Statuses   []string `json:"statuses"`
	Timestamps []string `json:"event_timestamps"`
}

func render(req *pb.GetOnlineFeaturesRequest, res *pb.GetOnlineFeaturesResponse) (int, []byte) {
	var out struct {
		Metadata struct {
			Names []string `json:"feature_names"`
		} `json:"metadata"`
		Results []result `json:"results"`
	}
	never := timestampText(nil)
	for _, column := range slices.Concat(req.Entities, res.Features) {
		r := result{Timestamps: slices.Repeat([]string{never}, len(column.Values))} // as Feast dates a join key
		for row, at := range column.EventTimes {
			r.Timestamps[row] = timestampText(at)
		}
		for row, value := range column.Values {
			v, status := feastValue(plan.FromProto(value)), "PRESENT"
			if v == nil && slices.Contains(column.Cut, uint32(row)) {
				status = "INVALID"
			} else if v == nil {
				status = "NULL_VALUE"
			}
			r.Values, r.Statuses = append(r.Values, v), append(r.Statuses, status)
		}
		out.Metadata.Names, out.Results = append(out.Metadata.Names, column.Name), append(out.Results, r)
	}
	text, _ := json.Marshal(out) // feastValue returns only what JSON can hold
	return http.StatusOK, text
}

// timestampText has whole seconds, because Python before 3.11 cannot parse every fraction.
func timestampText(at *timestamppb.Timestamp) string { return at.AsTime().Format(time.RFC3339) }

// feastValue suits Feast's client, which infers a type from each value: it fails on an empty list, and takes a number
// without a fraction for an integer.
func feastValue(value any) any {
	switch v := value.(type) {
	case float64:
		if math.IsInf(v, 0) || math.IsNaN(v) {
			return nil
		}
		text := strconv.FormatFloat(v, 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return json.Number(text)
	case time.Time:
		return v.Unix()
	case []any:
		if len(v) == 0 {
			return nil
		}
		for i := range v {
			v[i] = feastValue(v[i])
		}
	}
	return value
}
