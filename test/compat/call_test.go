//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/test/testkit"
)

const appService = "granary.app.v1.AppService/"

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// object is a JSON object. The tests use JSON so that they do not follow changes of the generated types.
type object = map[string]any

var httpClient = &http.Client{Timeout: 5 * time.Second}

func readBody(r *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	return body, expect(r.StatusCode == http.StatusOK, "%s: %s: %s", r.Request.URL, r.Status, body)
}

// call calls a method of granary.v1, or one whose name includes its package.
func call(n *fleet.Node, method string, request object) (response object, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(method, "granary.") {
		method = "granary.v1." + method
	}
	return readObject(httpClient.Post("http://"+n.API+"/"+method, "application/json", bytes.NewReader(body)))
}

func readObject(r *http.Response, err error) (response object, _ error) {
	body, err := readBody(r, err)
	if err == nil {
		err = json.Unmarshal(body, &response)
	}
	return response, err
}

// retry repeats an idempotent call until it succeeds.
func (c *cluster) retry(n *fleet.Node, method string, request object) (response object) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() (err error) {
		response, err = call(n, method, request)
		return err
	})
	return response
}

// awaitResponse repeats a call until its response includes want. A nil member must be absent.
func (c *cluster) awaitResponse(n *fleet.Node, method string, request, want object) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		return includesEach(fmt.Sprint(method, request), c.retry(n, method, request), want)
	})
}

func event(grain, typ string, id any, payload object) object {
	return object{"grain": grain, "type": typ, "id": fmt.Sprint(typ, id), "json": payload}
}

// publish repeats events until all are acknowledged.
func (c *cluster) publish(n *fleet.Node, events ...object) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		for _, result := range c.retry(n, "EventService/Publish", object{"events": events})["results"].([]any) {
			if status, _ := result.(object)["status"].(object); status["code"] != nil {
				return fmt.Errorf("event refused: %v", status)
			}
		}
		return nil
	})
}

// awaitFeature waits for the current value of an integer feature.
func (c *cluster) awaitFeature(n *fleet.Node, app, entity, key, name string, want int) {
	c.t.Helper()
	request := object{"app": app, "entity": entity, "keys": []string{key}, "features": []string{name}}
	row := object{"values": []any{object{"intValue": fmt.Sprint(want)}}, "incomplete": nil}
	c.awaitResponse(n, appService+"GetFeatures", request, object{"rows": []any{row}})
}

func jsonText(value any) string {
	text, _ := json.Marshal(value) // the tests pass only what JSON can hold
	return string(text)
}

// includes reports whether two JSON values are equal, except for fields that only the first has.
func includes(got, want any) bool {
	switch want := want.(type) {
	case object:
		fields, _ := got.(object)
		for name, value := range want {
			if !includes(fields[name], value) {
				return false
			}
		}
		return true
	case []any:
		list, _ := got.([]any)
		return slices.EqualFunc(list, want, includes)
	}
	return got == want
}

// includesEach is [includes] with an error that shows only the first differing element of a list.
func includesEach(what string, got, want any) error {
	gotList, _ := got.([]any)
	wantList, _ := want.([]any)
	for i := range min(len(gotList), len(wantList)) {
		if !includes(gotList[i], wantList[i]) {
			return fmt.Errorf("%s[%d]:\n got %v\nwant %v", what, i, gotList[i], wantList[i])
		}
	}
	return expect(includes(got, want), "%s:\n got %.2000s\nwant %.2000s", what, jsonText(got), jsonText(want))
}
