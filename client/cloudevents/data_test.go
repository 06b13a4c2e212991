package cloudevents_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/granary-dev/granary/client/cloudevents"
)

const (
	structured = "application/cloudevents+json"
	batch      = "application/cloudevents-batch+json"
	attributes = `"specversion":"1.0","id":"1","source":"/s","type":"T"`
)

var dataCases = []struct{ contentType, body, want string }{
	{structured, `{"data": {"b": 9007199254740993, "a":1.50} ,` + attributes + `}`,
		`/s 1 {"b": 9007199254740993, "a":1.50}`},
	{structured, `{` + attributes + `,"datacontenttype":"application/json","data_base64":"e30="}`, `/s 1 {}`},
	{batch, `[{` + attributes + `,"data":{"a":1}},{` + attributes + `,"data":{}}]`, `/s 1 {"a":1}} {/s 1 {}`},
	{"application/json", "\uFEFF{\"n\":9007199254740993}\n", `/b 2 {"n":9007199254740993}`},
	{structured, `{` + attributes + `}`, "data: must be an object"},
	{structured, `{` + attributes + `,"data_base64":"e30="}`, "datacontenttype: must be"},
	{structured, `{"specversion":"1.0","source":"/s","type":"T","data":{}}`, "id: is missing"},
	{batch, `[{` + attributes + `,"data":[]}]`, "[0].data: must be an object"},
	{"application/json", "", "data: must be an object"},
	{"application/protobuf", "", "Content-Type: "},
}

func dataOf(contentType, body string) ([]cloudevents.Data, error) {
	header := http.Header{"Content-Type": {contentType}, "Ce-Specversion": {"1.0"}, "Ce-Id": {"2"}, "Ce-Source": {"/b"},
		"Ce-Type": {"T"}}
	data, _, err := cloudevents.DataFromHTTP(header, []byte(body), 3)
	return data, err
}

func TestDataFromHTTP(t *testing.T) {
	for _, c := range dataCases {
		if got := fmt.Sprint(dataOf(c.contentType, c.body)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.body, got, c.want)
		}
	}
}

func FuzzDataFromHTTP(f *testing.F) {
	for _, c := range dataCases {
		f.Add(c.contentType, c.body)
	}
	f.Fuzz(func(t *testing.T, contentType, body string) {
		data, _ := dataOf(contentType, body)
		for _, d := range data {
			if !json.Valid([]byte(d.JSON)) || d.JSON[0] != '{' || d.ID == "" || d.Source == "" {
				t.Errorf("accepted %+v", d)
			}
		}
	})
}
