package signature

import (
	"fmt"

	"github.com/tidwall/gjson"
)

// Member returns the value at a path of members and indexes, which need not exist. It refuses a member that appears
// twice, because one reader could verify the first while another stores the second.
func Member(value gjson.Result, steps ...string) (gjson.Result, error) {
	for _, step := range steps {
		if value.Type != gjson.JSON {
			return gjson.Result{}, nil
		}
		var found gjson.Result
		for key, child := range value.ForEach {
			if key.String() != step {
				continue
			}
			if found.Exists() {
				return gjson.Result{}, fmt.Errorf("the member %s appears twice", step)
			}
			found = child
		}
		value = found
	}
	return value, nil
}

// Replace returns the JSON of a value with another text for a [Member] that exists.
func Replace(value, member gjson.Result, text string) string {
	start := member.Index - value.Index
	return value.Raw[:start] + text + value.Raw[start+len(member.Raw):]
}
