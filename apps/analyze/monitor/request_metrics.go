package monitor

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var (
	requestLabels = []string{"app", "endpoint"}
	waitingDesc   = prometheus.NewDesc("granary_app_requests_waiting",
		"Requests of an app's actors that have no result yet. With an empty endpoint, actors with unsent events.",
		requestLabels, nil)
	retryingDesc = prometheus.NewDesc("granary_app_requests_retrying",
		"Those of the waiting requests whose latest attempt has failed.", requestLabels, nil)
	oldestDesc = prometheus.NewDesc("granary_app_requests_oldest_seconds",
		"Age of the oldest waiting request, or 0.", requestLabels, nil)
	failedDesc = prometheus.NewDesc("granary_app_requests_failed_total",
		"Requests of an app's actors, on all nodes, that have ended with an error.", requestLabels, nil)
)

// withIdleLanes adds zeros for the events and the declared endpoints, so that a first failure is an increase.
func withIdleLanes(requests []*appv1.RequestStatus, s *appv1.Spec) []*appv1.RequestStatus {
	for _, name := range append(spec.Names(s.Endpoints), "") {
		if !slices.ContainsFunc(requests, func(r *appv1.RequestStatus) bool { return r.Endpoint == name }) {
			requests = append(requests, &appv1.RequestStatus{Endpoint: name})
		}
	}
	return requests
}

func collectRequests(out chan<- prometheus.Metric, app string, r *appv1.RequestStatus, now time.Time) {
	var age time.Duration
	if r.Oldest != nil {
		age = max(0, now.Sub(r.Oldest.AsTime()))
	}
	out <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(r.Waiting), app, r.Endpoint)
	out <- prometheus.MustNewConstMetric(retryingDesc, prometheus.GaugeValue, float64(r.Retrying), app, r.Endpoint)
	out <- prometheus.MustNewConstMetric(oldestDesc, prometheus.GaugeValue, age.Seconds(), app, r.Endpoint)
	out <- prometheus.MustNewConstMetric(failedDesc, prometheus.CounterValue, float64(r.Failures), app, r.Endpoint)
}
