package frozen

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/test/testkit"
)

// client runs steps against a node of a release or of the working tree.
type client struct {
	t       *testing.T
	address string
	http    *http.Client
	// cli runs a command against address, and returns its standard output.
	cli func(args []string) ([]byte, error)
	// paths has the variables that name directories, and saved those that steps have set.
	paths, saved map[string]string
	// later is set ten years after the crash.
	later bool
}

// errTemporary marks the failure of a call that may be repeated.
var errTemporary = errors.New("temporary failure")

func (c *client) applies(s step) bool { return s.When == "" || (s.When == "later") == c.later }

func (c *client) run(steps []step) {
	c.t.Helper()
	for _, s := range steps {
		if !c.applies(s) {
			continue
		}
		_, err := c.do(s)
		if err != nil {
			c.t.Fatalf("%s: %v", s, err)
		}
	}
}

func (s step) String() string {
	s.Want, s.Await = nil, nil
	return fmt.Sprintf("%.300s", encode(s))
}

// do returns the result of a step, once that is as expected.
func (c *client) do(s step) (any, error) {
	var expanded step
	text := os.Expand(string(encode(s)), func(name string) string { return cmp.Or(c.paths[name], c.saved[name]) })
	must(c.t, json.Unmarshal([]byte(text), &expanded))
	for start := time.Now(); ; time.Sleep(max(100*time.Millisecond, time.Since(start)/4)) {
		result, err := c.try(expanded)
		if err == nil || s.Await == nil && !errors.Is(err, errTemporary) || time.Since(start) > testkit.Timeout {
			return result, err
		}
	}
}

func (c *client) try(s step) (any, error) {
	result, err := c.act(s)
	if s.Fails != "" && !errors.Is(err, errTemporary) {
		if err == nil || !strings.Contains(err.Error(), s.Fails) {
			return nil, fmt.Errorf("got %.500s and the error %q, want %q", encode(result), fmt.Sprint(err), s.Fails)
		}
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	omit(result, s.Omit)
	for name, path := range s.Save {
		c.saved[name] = fmt.Sprint(at(result, path))
	}
	for _, want := range []any{s.Await, s.Want} {
		if want != nil {
			err = errors.Join(err, members{}.includes("result", result, want))
		}
	}
	return result, err
}

func (c *client) act(s step) (any, error) {
	switch {
	case s.Detach:
		go func() { _, _ = c.call(s.Call, s.With) }()
		return nil, nil
	case s.Run != "":
		return c.command(s.Run)
	case s.SQL != "":
		return c.query(s.SQL)
	case s.Publish != nil:
		return nil, c.publish(s.Publish)
	}
	return c.call(s.Call, s.With)
}

// packages has the protobuf package of each service that is not in granary.v1.
var packages = map[string]string{
	"ActorService": "app.v1", "AppService": "app.v1", "SourceService": "app.v1", "ReviewService": "review.v1",
	"SQLService": "sql.v1", "SubscriptionService": "messaging.v1", "TopicService": "messaging.v1",
}

func (c *client) call(method string, request object) (response any, err error) {
	service, _, _ := strings.Cut(method, "/")
	url := fmt.Sprintf("http://%s/granary.%s.%s", c.address, cmp.Or(packages[service], "v1"), method)
	if request == nil {
		request = object{}
	}
	r, err := c.http.Post(url, "application/json", bytes.NewReader(encode(request)))
	if err != nil {
		return nil, errors.Join(errTemporary, err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	switch {
	case err != nil || r.StatusCode > http.StatusNotImplemented || r.StatusCode == http.StatusTooManyRequests:
		return nil, fmt.Errorf("%w: %s: %s", errors.Join(errTemporary, err), r.Status, body)
	case r.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s: %s", r.Status, body)
	}
	err = json.Unmarshal(body, &response)
	return response, err
}

func (c *client) publish(events []object) error {
	const unavailable = 14.0
	for batch := range slices.Chunk(events, 80) {
		response, err := c.call("EventService/Publish", object{"events": batch})
		if err != nil {
			return err
		}
		for i := range batch {
			status := at(response, fmt.Sprintf("results.%d.status", i))
			if at(status, "code") == unavailable {
				return fmt.Errorf("%w: %s", errTemporary, encode(status))
			}
			if at(status, "code") != nil {
				return fmt.Errorf("%s: %s", encode(batch[i]), encode(status))
			}
		}
	}
	return nil
}

// word matches a word of a command, which may be in single quotes.
var word = regexp.MustCompile(`'[^']*'|\S+`)

func (c *client) command(line string) (any, error) {
	args := word.FindAllString(line+" -o=json", -1)
	for i := range args {
		args[i] = strings.Trim(args[i], "'")
	}
	out, err := c.cli(args)
	if err != nil {
		return nil, err
	}
	var values []any
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		values = append(values, nil)
		err := decoder.Decode(&values[len(values)-1])
		if err != nil {
			return nil, fmt.Errorf("%w in %s", err, out)
		}
	}
	if len(values) == 1 {
		return values[0], nil
	}
	return values, nil
}

func (c *client) query(statement string) (any, error) {
	response, err := c.call("SQLService/Query", object{"sql": statement})
	rows, _ := at(response, "rows").([]any)
	for i := range rows {
		row := object{}
		for j, value := range at(rows[i], "values").([]any) {
			row[at(response, fmt.Sprintf("columns.%d.name", j)).(string)] = cell(value.(object))
		}
		rows[i] = row
	}
	return rows, err
}

// cell unwraps an SQL value. An integer stays text if a float could round it.
func cell(value object) any {
	digits, _ := value["integer"].(string)
	if n, err := strconv.ParseInt(digits, 10, 53); err == nil {
		return float64(n)
	}
	for _, only := range value {
		return only
	}
	return nil
}

// awaitHealthy waits until all nodes are up, and a cluster can lose one.
func (c *client) awaitHealthy(nodes int) {
	c.t.Helper()
	healthy := object{"health": "CLUSTER_HEALTH_HEALTHY", "nodesUp": nodes}
	if nodes > 1 {
		healthy["failuresSurvived"] = 1
	}
	c.run([]step{{Call: "ClusterService/Status", Await: healthy}})
}
