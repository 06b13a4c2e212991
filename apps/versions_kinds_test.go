package apps_test

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func TestMissingKindsAreNoPendingUpgrade(t *testing.T) {
	conn := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 1}}).Conn
	_, err := appv1.NewAppServiceClient(conn).ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: paired})
	if err == nil || !strings.Contains(err.Error(), "lacks the kind") {
		t.Error(err)
	}
}
