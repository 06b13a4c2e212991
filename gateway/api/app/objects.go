package app

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ObjectsToText moves a request's objects to its events, which is the only form that later steps read.
func ObjectsToText(req *appv1.SendEventsRequest) error {
	switch count := len(req.GetObjects()); {
	case count == 0:
		return nil
	case len(req.Events) > 0:
		return answer.Invalid(registry.InvalidEvent, "objects", "cannot be combined with events; set only one of them")
	case count > intake.MaxEvents:
		return answer.Invalid(answer.TooManyEvents, "objects", "has %d events; at most %d are allowed", count,
			intake.MaxEvents)
	}
	for i, object := range req.Objects {
		text, err := objectText(fmt.Sprintf("objects[%d]", i), object)
		if err != nil {
			return err
		}
		req.Events = append(req.Events, text)
	}
	req.Objects = nil
	return nil
}

// EventText returns the single event of a request, which has it either as text or as an object.
func EventText(text string, object *structpb.Struct) (string, error) {
	switch {
	case object == nil:
		return text, nil
	case text != "":
		return "", answer.Invalid(registry.InvalidEvent, "object", "cannot be combined with json; set only one of them")
	}
	return objectText("object", object)
}

func objectText(field string, object *structpb.Struct) (string, error) {
	path, problem := checkValue(structpb.NewStructValue(object), 0)
	if problem != "" {
		return "", answer.Invalid(registry.InvalidEvent, field+answer.Text(path, 200), "%s", problem)
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text) // unlike protojson, it writes the same text in every build
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(object.AsMap())
	return strings.TrimSuffix(text.String(), "\n"), err
}

// checkValue finds a value that is nested too deeply, or that the client may have rounded. Rounding would give two
// cards the same key.
func checkValue(v *structpb.Value, depth int) (path, problem string) {
	switch number := v.GetNumberValue(); {
	case depth > intake.MaxNesting:
		return "", fmt.Sprintf("is nested more than %d levels deep", intake.MaxNesting)
	case math.IsNaN(number):
		return "", "NaN is not a JSON number"
	case math.Abs(number) >= 1<<53:
		return "", "a number of 2^53 or more loses precision in an object; write it as a string"
	}
	members := v.GetStructValue().GetFields()
	for _, name := range slices.Sorted(maps.Keys(members)) {
		path, problem = checkValue(members[name], depth+1)
		if problem != "" {
			return "." + name + path, problem
		}
	}
	for i, item := range v.GetListValue().GetValues() {
		path, problem = checkValue(item, depth+1)
		if problem != "" {
			return fmt.Sprintf("[%d]%s", i, path), problem
		}
	}
	return "", ""
}
