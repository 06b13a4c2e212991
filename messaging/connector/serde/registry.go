package serde

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/granary-dev/granary/internal/lru"
	"github.com/granary-dev/granary/messaging/connector/push"
)

const (
	registryTimeout = 10 * time.Second
	cacheBytes      = 16 << 20 // of schema text
	maxReferences   = 100
)

// Errors of [Format.Decode].
var (
	ErrUnavailable   = errors.New("the schema registry is unavailable")
	ErrUnknownSchema = errors.New("the schema registry does not have the schema")
)

// RegistryConfig is the schema_registry section of the connectors file. The files are read for each request.
type RegistryConfig struct {
	URL          string   `yaml:"url"`
	User         string   `yaml:"user"`
	PasswordFile string   `yaml:"password_file"`
	TokenFile    string   `yaml:"token_file"`
	TLS          push.TLS `yaml:",inline"`
}

func (c *RegistryConfig) authorize(req *http.Request) (err error) {
	var secret string
	switch {
	case c.TokenFile != "":
		secret, err = push.ReadSecret("token_file", c.TokenFile)
		req.Header.Set("Authorization", "Bearer "+secret)
	case c.User != "":
		secret, err = push.ReadSecret("password_file", c.PasswordFile)
		req.SetBasicAuth(c.User, secret)
	}
	return err
}

// Registry reads and caches the schemas of a Confluent-compatible registry. It is safe for concurrent use.
type Registry struct {
	client   *sr.Client
	decoders lru.Cache[string, decoder] // by id or GUID
}

type decoder func(data []byte) ([]byte, error)

// NewRegistry validates a configuration. It makes no connection, and returns nil for nil.
func NewRegistry(c *RegistryConfig) (*Registry, error) {
	if c == nil {
		return nil, nil
	}
	switch u, err := url.Parse(c.URL); {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.RawQuery != "":
		return nil, errors.New("url: want an http or https URL without a user or query")
	case u.Scheme == "http" && c.TLS != push.TLS{}:
		return nil, errors.New("certificate files need an https URL")
	case (c.User == "") != (c.PasswordFile == "") || c.User != "" && c.TokenFile != "":
		return nil, errors.New("set either user and password_file, or token_file")
	}
	tls, err := c.TLS.Config()
	if err != nil {
		return nil, err
	}
	if err := c.authorize(&http.Request{Header: http.Header{}}); err != nil {
		return nil, err
	}
	// Without redirects and proxies, requests go only to the configured address.
	client, err := sr.NewClient(sr.URLs(c.URL), sr.UserAgent("granary"), sr.PreReq(c.authorize),
		sr.HTTPClient(&http.Client{
			Timeout: registryTimeout, Transport: &http.Transport{TLSClientConfig: tls, IdleConnTimeout: registryTimeout},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}))
	return &Registry{client, lru.New[string, decoder](cacheBytes)}, err
}

func (r *Registry) decode(ctx context.Context, data, schemaID []byte) ([]byte, error) {
	framed := data
	if schemaID != nil {
		framed = schemaID
	}
	id, guid, rest, err := new(sr.ConfluentHeader).DecodeIDOrGUID(framed)
	if err != nil || guid != "" && schemaID == nil { // serializers put GUIDs only into headers
		return nil, errors.New("the data does not start with a Schema Registry id")
	}
	if schemaID == nil {
		data = rest
	}
	name := guid
	if guid == "" {
		name = strconv.Itoa(id)
	}
	decode := r.decoders.Get(name)
	if decode == nil {
		var size int
		if decode, size, err = r.load(ctx, id, guid); err != nil {
			return nil, fmt.Errorf("schema %s: %w", name, err)
		}
		r.decoders.Put(name, decode, int64(size)+1024)
	}
	if data, err = decode(data); err != nil {
		return nil, fmt.Errorf("schema %s: %w", name, err)
	}
	return data, nil
}

// load returns a decoder that always fails for a schema that cannot be used, so that this is cached too.
func (r *Registry) load(ctx context.Context, id int, guid string) (_ decoder, size int, err error) {
	var s sr.SubjectSchema
	switch {
	case guid != "":
		s, err = r.client.SchemaByGUID(ctx, guid)
	case id < 0 || id > math.MaxInt32: // a registry may answer these with an error that looks like an outage
		return nil, 0, ErrUnknownSchema
	default:
		s.Schema, err = r.client.SchemaByID(ctx, id)
	}
	switch err := classify(s.Schema, err); {
	case err != nil:
		return nil, 0, err
	case s.Type == sr.TypeJSON:
		return checkJSON, 0, nil
	case s.Type != sr.TypeAvro:
		return failing(fmt.Errorf("the type %v is not supported; only Avro and JSON Schema are", s.Type)), 0, nil
	}
	texts, err := r.withReferences(ctx, s.Schema, map[sr.SchemaReference]bool{})
	if err != nil {
		return nil, 0, err
	}
	for _, text := range texts {
		size += len(text)
	}
	d, err := newAvroDecoder(texts)
	if err != nil {
		return failing(err), 0, nil
	}
	return d.decode, size, nil
}

func failing(err error) decoder { return func([]byte) ([]byte, error) { return nil, err } }

// withReferences returns the text of each schema after those that it refers to.
func (r *Registry) withReferences(
	ctx context.Context, s sr.Schema, seen map[sr.SchemaReference]bool,
) (texts []string, _ error) {
	for _, ref := range s.References {
		if ref.Name = ""; seen[ref] {
			continue
		}
		if seen[ref] = true; len(seen) > maxReferences {
			return nil, fmt.Errorf("the schema refers to more than %d others", maxReferences)
		}
		// Old records may need a version that has since been soft-deleted.
		other, err := r.client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), ref.Subject, ref.Version)
		if err := classify(other.Schema, err); err != nil {
			return nil, err
		}
		more, err := r.withReferences(ctx, other.Schema, seen)
		if err != nil {
			return nil, err
		}
		texts = append(texts, more...)
	}
	return append(texts, s.Schema), nil
}

// classify believes only the registry's own error codes. A bare 404 may come from a proxy or a wrong URL.
func classify(s sr.Schema, err error) error {
	switch res, responded := errors.AsType[*sr.ResponseError](err); {
	case responded && res.ErrorCode >= sr.ErrSubjectNotFound.Code && res.ErrorCode <= sr.ErrSchemaNotFound.Code:
		return ErrUnknownSchema
	case responded:
		return fmt.Errorf("%w: HTTP %d %s", ErrUnavailable, res.StatusCode, http.StatusText(res.StatusCode))
	case err != nil:
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case s.Schema == "":
		return fmt.Errorf("%w: the response has no schema", ErrUnavailable)
	}
	return nil
}
