package webhook

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"

	"github.com/granary-dev/granary/messaging/connector/endpoint"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// CheckEndpoint implements [endpoint.Client].
func (s *Sender) CheckEndpoint(e endpoint.Endpoint) error { return s.Check(s.webhookOf(e)) }

// Post implements [endpoint.Client].
func (s *Sender) Post(ctx context.Context, to endpoint.Endpoint, id string, body []byte) (endpoint.Response, error) {
	keys, err := s.authorize(s.webhookOf(to))
	if err != nil {
		return endpoint.Response{}, err
	}
	header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {id}}
	err = sign(header, keys, id, body)
	if err != nil {
		return endpoint.Response{}, err
	}
	return s.roundTrip(ctx, s.oneShot, to.URL, header, body)
}

// webhookOf selects the secret APP.ENDPOINT if that exists, so that two services need not share the default one.
func (s *Sender) webhookOf(e endpoint.Endpoint) *pb.Webhook {
	name := e.App + "." + e.Name
	_, err := os.Stat(filepath.Join(s.config.SecretsDir, name))
	if errors.Is(err, fs.ErrNotExist) {
		name = ""
	}
	return &pb.Webhook{Url: e.URL, SecretName: name}
}
