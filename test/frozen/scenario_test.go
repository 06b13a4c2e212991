package frozen

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/template"
	"time"

	"go.yaml.in/yaml/v3"
	"golang.org/x/mod/semver"
)

// topic is a file of testdata/scenario: YAML, once it is expanded as a template with templateFuncs.
type topic struct {
	// Since is the first release that has the topic. With Cluster, a cluster runs it too.
	Since   string
	Cluster bool

	// The release runs the steps that follow, in this order.
	Sealed []step // their records are sealed, if the release can
	Seal   []step
	Logged []step // their records stay in the log
	Ask    []step // their answers are frozen; a backup follows
	Last   []step // leave work pending at the crash

	// The working tree runs the rest.
	Recovered []step // check the work that the crash has interrupted
	Then      []step // continue the work, once the answers have been compared
	Finally   []step // follow a restart, three hours later
}

// step has one action, and what is expected of its result.
type step struct {
	// Call is a method of the API, and With its request.
	Call string `json:"call,omitempty"`
	With object `json:"with,omitempty"`
	// Run is a command of the CLI. Its result is its JSON output, or a list if there are several values.
	Run string `json:"run,omitempty"`
	// SQL is a query. Its result has an object for each row.
	SQL string `json:"sql,omitempty"`
	// Publish has events that must all be accepted.
	Publish []object `json:"publish,omitempty"`
	// History is a grain. It stands for questions about its records and past states.
	History string `json:"history,omitempty"`

	// Since and Before limit the step to some releases. When limits it to "now" or to "later", which is in ten years.
	Since  string `json:"since,omitempty"`
	Before string `json:"before,omitempty"`
	When   string `json:"when,omitempty"`

	// Omit removes the members with these names from the result, at any depth.
	Omit []string `json:"omit,omitempty"`
	// Save sets variables, which later steps use as ${NAME}, to the values at paths such as cases.0.name. They are frozen
	// too.
	Save map[string]string `json:"save,omitempty"`
	// Detach leaves a call running until the crash.
	Detach bool `json:"detach,omitempty"`
	// Fails is a part of the error that the action must return.
	Fails string `json:"fails,omitempty"`
	// Await repeats the action until its result includes this value. Want must be included in the first result.
	Await any `json:"await,omitempty"`
	Want  any `json:"want,omitempty"`
}

type object = map[string]any

func compareReleases(a, b string) int { return semver.Compare("v"+a, "v"+b) }

func atLeast(release, first string) bool { return compareReleases(release, first) >= 0 }

func templateFuncs(release string, cluster bool) template.FuncMap {
	return template.FuncMap{
		"since":   func(first string) bool { return atLeast(release, first) },
		"cluster": func() bool { return cluster },
		"words":   strings.Fields,
		"add":     func(a, b int) int { return a + b },
		"mul":     func(a, b int) int { return a * b },
		"mod":     func(a, b int) int { return a % b },
		"hour":    func(h int) string { return time.Date(2020, 1, 1, h, 0, 0, 0, time.UTC).Format(time.RFC3339) },
		"base64":  func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) },
		"hmac": func(secret, body string) string {
			mac := hmac.New(sha256.New, []byte(secret))
			mac.Write([]byte(body))
			return base64.StdEncoding.EncodeToString(mac.Sum(nil))
		},
	}
}

// loadScenario joins the steps of all topics that apply to a release.
func loadScenario(t *testing.T, release string, cluster bool) (all topic) {
	paths, err := filepath.Glob("testdata/scenario/*.yaml")
	must(t, err)
	add := func(to *[]step, steps []step) {
		*to = append(*to, slices.DeleteFunc(steps, func(s step) bool {
			return s.Since != "" && !atLeast(release, s.Since) || s.Before != "" && atLeast(release, s.Before)
		})...)
	}
	for _, path := range paths {
		one := loadTopic(t, path, templateFuncs(release, cluster))
		if !atLeast(release, one.Since) || cluster && !one.Cluster {
			continue
		}
		add(&all.Sealed, one.Sealed)
		add(&all.Seal, one.Seal)
		add(&all.Logged, one.Logged)
		add(&all.Ask, one.Ask)
		add(&all.Last, one.Last)
		add(&all.Recovered, one.Recovered)
		add(&all.Then, one.Then)
		add(&all.Finally, one.Finally)
	}
	return all
}

func loadTopic(t *testing.T, path string, funcs template.FuncMap) (one topic) {
	source, err := template.New(filepath.Base(path)).Funcs(funcs).ParseFiles(path)
	must(t, err)
	var text bytes.Buffer
	must(t, source.Execute(&text, nil))
	var tree any
	err = yaml.Unmarshal(text.Bytes(), &tree)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	decoder := json.NewDecoder(bytes.NewReader(encode(tree))) // gives numbers the type that they have in results
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&one)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return one
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
