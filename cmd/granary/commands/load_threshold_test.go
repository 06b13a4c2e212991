package commands

import (
	"testing"

	"github.com/granary-dev/granary/internal/cli/loadreport"
	"github.com/granary-dev/granary/loadtest/driver"
)

func TestInterruptedRunDoesNotPassThresholds(t *testing.T) {
	threshold, err := loadreport.ParseThreshold("errors>0")
	if err != nil {
		t.Fatal(err)
	}
	for _, interrupted := range []bool{false, true} {
		r := &loadreport.Result{Load: &driver.Report{Sent: 1, Acknowledged: 1}, Interrupted: interrupted}
		if err := checkThresholds("load", []loadreport.Threshold{threshold}, r); (err != nil) != interrupted {
			t.Errorf("interrupted %v: %v", interrupted, err)
		}
		if err := checkThresholds("load", nil, r); err != nil {
			t.Errorf("without thresholds: %v", err)
		}
	}
}
