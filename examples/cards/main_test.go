package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// TestRun runs the example against a node.
func TestRun(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn := testnode.Serve(t, node.ProcessOptions{}).Conn
	var out strings.Builder
	if err := run(ctx, &out, conn); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		", 0 failed", "approved true", "profile: 31 payments", "alert: t-30", "total alerts: 1\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}
