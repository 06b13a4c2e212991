package app

import (
	"fmt"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type endpointView struct {
	Name    string `json:"name"`
	URL     string `json:"url"`
	Timeout string `json:"timeout"`
}

// requestsView has no endpoint for the events of ctx.send.
type requestsView struct {
	Endpoint    string       `json:"endpoint,omitempty"`
	Waiting     uint64       `json:"waiting"`
	Retrying    uint64       `json:"retrying"`
	More        bool         `json:"more,omitempty"`
	Oldest      string       `json:"oldest,omitempty"`
	RetryReason string       `json:"retryReason,omitempty"`
	Failures    uint64       `json:"failures"`
	LastFailure *failureView `json:"lastFailure,omitempty"`
}

func viewOfEndpoints(s *appv1.Spec) (views []endpointView) {
	for _, e := range s.Endpoints {
		views = append(views, endpointView{e.Name, e.Url, spec.FormatMicros(e.TimeoutMicros)})
	}
	return views
}

func viewOfRequests(app *appv1.App) (views []requestsView) {
	for _, r := range app.Requests {
		views = append(views, requestsView{r.Endpoint, r.Waiting, r.Retrying, r.More, cli.JSONTime(r.Oldest),
			r.RetryReason, r.Failures, viewOfFailure(r.LastFailure)})
	}
	return views
}

func endpointRows(s *appv1.Spec) [][]string {
	rows := [][]string{{"ENDPOINT", "URL", "TIMEOUT"}}
	for _, e := range viewOfEndpoints(s) {
		rows = append(rows, []string{e.Name, e.URL, e.Timeout})
	}
	return rows
}

func requestRows(app *appv1.App) [][]string {
	rows := [][]string{{"REQUESTS", ">WAITING", ">RETRYING", "OLDEST", ">FAILED"}}
	for _, r := range app.Requests {
		rows = append(rows, []string{requestsName(r), waitingText(r, r.Waiting), waitingText(r, r.Retrying),
			cli.TimeText(r.Oldest), cli.Count(r.Failures)})
	}
	return rows
}

func requestsName(r *appv1.RequestStatus) string {
	if r.Endpoint == "" {
		return "sent events"
	}
	return "endpoint " + r.Endpoint
}

// waitingText names the unit for events, which are counted by their actors.
func waitingText(r *appv1.RequestStatus, n uint64) string {
	text := cli.Count(n)
	if r.Endpoint == "" && n > 0 {
		text = cli.Plural(n, "actor")
	}
	if r.More {
		return "at least " + text
	}
	return text
}

func requestFigures(app *appv1.App) (figures []cli.Figure) {
	for _, r := range app.Requests {
		if r.RetryReason != "" {
			figures = append(figures, cli.Figure{"retrying", cli.Plain(requestsName(r) + ": " + r.RetryReason)})
		}
		f := r.LastFailure
		if f == nil {
			continue
		}
		title, what := "failed event", f.Method
		if r.Endpoint != "" {
			title, what = "failed request", f.Method+" to "+r.Endpoint
		}
		text := fmt.Sprintf("%s %s from %s: %s", cli.TimeText(f.Time), what, f.Key, f.Reason)
		figures = append(figures, cli.Figure{title, cli.Plain(text)})
	}
	return figures
}
