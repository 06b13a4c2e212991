package webhook

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/granary-dev/granary/internal/httpcheck"
	"github.com/granary-dev/granary/messaging/connector/endpoint"
)

// CheckEndpoint implements [endpoint.Client].
func (s *Sender) CheckEndpoint(e endpoint.Endpoint) error {
	_, _, err := s.authorizeEndpoint(e)
	return err
}

// Do implements [endpoint.Client].
func (s *Sender) Do(ctx context.Context, q endpoint.Request) (endpoint.Response, error) {
	keys, secret, err := s.authorizeEndpoint(q.To)
	if err == nil {
		err = checkRequest(q)
	}
	if err != nil {
		return endpoint.Response{}, err
	}
	header := http.Header{"Idempotency-Key": {q.ID}, "User-Agent": {userAgent}}
	maps.Copy(header, q.Header)
	secret.removeFrom(header)
	maps.Copy(header, secret.header)
	if keys != nil {
		err = sign(header, keys, q.SignedID, q.Body)
	}
	if err != nil {
		return endpoint.Response{}, err
	}
	res, err := s.roundTrip(ctx, s.oneShot, q.Method, urlOf(q), header, q.Body)
	secret.removeFrom(res.Header)
	secret.response(&res)
	return res, secret.failure(err)
}

// authorizeEndpoint returns an endpoint's signing keys and its credential, of which it has at least one. The secret
// APP.ENDPOINT spares two services from sharing the default one, which never signs a request with a credential.
func (s *Sender) authorizeEndpoint(e endpoint.Endpoint) (keys [][]byte, _ *secretHeaders, _ error) {
	d, err := s.allow(e.URL)
	if err != nil {
		return nil, nil, err
	}
	c, name := s.credentialOf(e.App, d), e.App+"."+e.Name
	if !s.hasSecret(name) {
		name = ""
	}
	if c == nil || name != "" {
		keys, err = readSecrets(s.config.SecretsDir, name)
	}
	switch {
	case err != nil && c == nil && len(s.credentials) > 0:
		return nil, nil, fmt.Errorf("webhooks.credentials has none for this URL and the app %s, and %w", e.App, err)
	case err != nil || c == nil:
		return keys, &secretHeaders{}, err
	}
	secret, err := c.read()
	return keys, secret, err
}

func (s *Sender) hasSecret(name string) bool {
	_, err := os.Stat(filepath.Join(s.config.SecretsDir, name))
	return s.config.SecretsDir != "" && !errors.Is(err, fs.ErrNotExist)
}

// checkRequest repeats the checks of ctx.http, so that the operator's policy does not depend on what is stored.
func checkRequest(q endpoint.Request) error {
	errs := []error{httpcheck.Method(q.Method)}
	for _, segment := range q.Path {
		errs = append(errs, httpcheck.Segment(segment))
	}
	for name, values := range q.Header {
		errs = append(errs, httpcheck.Header(name, strings.Join(values, "")))
	}
	return errors.Join(errs...)
}

func urlOf(q endpoint.Request) string {
	text := q.To.URL
	for _, segment := range q.Path {
		text = strings.TrimSuffix(text, "/") + "/" + url.PathEscape(segment)
	}
	if q.Query != "" {
		text += "?" + q.Query
	}
	return text
}
