package app

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/client/cloudevents"
	"github.com/granary-dev/granary/cluster/routing/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// parseCloudEvents makes an event of the data of each CloudEvent, with its source and id as the fallback id.
func parseCloudEvents(header http.Header, body []byte, req *appv1.SendEventsRequest) (batched bool, _ error) {
	events, batched, err := cloudevents.DataFromHTTP(header, body, registry.MaxRequestEvents)
	if bad, ok := errors.AsType[*cloudevents.Error](err); ok {
		return false, answer.Invalid(answer.MalformedRequest, cmp.Or(bad.Field, "body"), "%s", bad.Problem)
	}
	for _, e := range events {
		// The hash fits attributes of any length into an id. They cannot contain a line break.
		hash := sha256.Sum256([]byte(e.Source + "\n" + e.ID))
		req.Events, req.FallbackIds = append(req.Events, e.JSON), append(req.FallbackIds, fmt.Sprintf("ce-%x", hash[:16]))
	}
	return batched, err
}
