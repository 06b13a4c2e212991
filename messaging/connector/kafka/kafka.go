// Package kafka copies Kafka topics into topics exactly once, and subscriptions to Kafka at least once.
package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/messaging/connector/push"
	"github.com/granary-dev/granary/messaging/connector/serde"
)

// Config is the kafka section of the connectors file.
type Config struct {
	Brokers []string `yaml:"brokers"`
	// Plaintext turns TLS off.
	Plaintext bool     `yaml:"plaintext"`
	TLS       push.TLS `yaml:",inline"`
	SASL      *SASL    `yaml:"sasl"`
	Sources   []Source `yaml:"sources"`
	// Compression is the codec of sinks. Sources read every codec.
	Compression    string                `yaml:"compression"`
	SchemaRegistry *serde.RegistryConfig `yaml:"schema_registry"`
	// StallAfter is how long a source's partition may make no progress before that is reported.
	StallAfter time.Duration `yaml:"stall_after"`
}

// SASL holds the credentials for the brokers. The password file is read for each connection.
type SASL struct {
	Mechanism    string `yaml:"mechanism"`
	User         string `yaml:"user"`
	PasswordFile string `yaml:"password_file"`
}

// Cluster is the Kafka cluster that the operator configured, if any.
type Cluster struct {
	options    []kgo.Opt
	registry   *serde.Registry
	stallAfter time.Duration
}

const (
	defaultStallAfter = 30 * time.Second
	minStallAfter     = 100 * time.Millisecond
)

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// New validates a configuration. It makes no connection.
func New(c Config) (*Cluster, error) {
	if len(c.Brokers) == 0 && len(c.Sources) == 0 && c.SASL == nil && c.SchemaRegistry == nil && c.Compression == "" {
		return &Cluster{}, nil
	}
	if len(c.Brokers) == 0 {
		return nil, errors.New("brokers is required")
	}
	for i, broker := range c.Brokers {
		if host, port, _ := net.SplitHostPort(broker); host == "" || port == "" {
			return nil, fmt.Errorf("brokers[%d]: want HOST:PORT", i)
		}
	}
	codec, ok := codecs[cmp.Or(c.Compression, "snappy")]
	if !ok {
		return nil, errors.New("compression must be none, gzip, snappy, lz4 or zstd")
	}
	if c.StallAfter = cmp.Or(c.StallAfter, defaultStallAfter); c.StallAfter < minStallAfter {
		return nil, fmt.Errorf("stall_after must be at least %v", minStallAfter)
	}
	registry, err := serde.NewRegistry(c.SchemaRegistry)
	if err != nil {
		return nil, fmt.Errorf("schema_registry: %w", err)
	}
	for i, s := range c.Sources {
		if err := s.check(c.Sources[:i], registry); err != nil {
			return nil, fmt.Errorf("sources[%d]: %w", i, err)
		}
	}
	options := []kgo.Opt{kgo.SeedBrokers(c.Brokers...), kgo.ClientID("granary"), kgo.DisableClientMetrics(),
		kgo.ProducerBatchCompression(codec)}
	switch tls, err := c.TLS.Config(); {
	case err != nil:
		return nil, err
	case !c.Plaintext:
		options = append(options, kgo.DialTLSConfig(tls))
	case c.TLS != push.TLS{}:
		return nil, errors.New("plaintext cannot be combined with certificate files")
	}
	if c.SASL != nil {
		mechanism, err := c.SASL.mechanism()
		if err != nil {
			return nil, fmt.Errorf("sasl: %w", err)
		}
		options = append(options, kgo.SASL(mechanism))
	}
	return &Cluster{options: options, registry: registry, stallAfter: c.StallAfter}, kgo.ValidateOpts(options...)
}

func (c *Cluster) connect(options ...kgo.Opt) (*kgo.Client, error) {
	if c.options == nil { // the library would fall back to localhost
		return nil, errNoBrokers
	}
	return kgo.NewClient(slices.Concat(c.options, options)...)
}

func (s *SASL) password() (string, error) { return push.ReadSecret("password_file", s.PasswordFile) }

func (s *SASL) mechanism() (sasl.Mechanism, error) {
	if s.User == "" || s.PasswordFile == "" {
		return nil, errors.New("user and password_file are required")
	}
	if _, err := s.password(); err != nil {
		return nil, err
	}
	forSCRAM := func(context.Context) (scram.Auth, error) {
		password, err := s.password()
		return scram.Auth{User: s.User, Pass: password}, err
	}
	switch strings.ToUpper(s.Mechanism) {
	case "SCRAM-SHA-256":
		return scram.Sha256(forSCRAM), nil
	case "SCRAM-SHA-512":
		return scram.Sha512(forSCRAM), nil
	case "PLAIN":
		return plain.Plain(func(context.Context) (plain.Auth, error) {
			password, err := s.password()
			return plain.Auth{User: s.User, Pass: password}, err
		}), nil
	}
	return nil, errors.New("mechanism must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512")
}

var (
	validTopic   = lazyregexp.MustCompile(`^[\w.-]{1,249}$`)
	errTopicName = errors.New("a Kafka topic name has 1 to 249 letters, digits, '.', '_' or '-'")
	errNoBrokers = errors.New("no Kafka brokers are configured; set kafka.brokers in the nodes' --connectors file")
)
