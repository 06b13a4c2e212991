package connector

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/connector/kafka"
	"github.com/granary-dev/granary/internal/connector/webhook"
)

type config struct {
	Webhooks webhook.Config `yaml:"webhooks"`
	Kafka    kafka.Config   `yaml:"kafka"`
}

var unknownField = regexp.MustCompile(`field (\S+) not found in type [\w.]+`)

// Load reads a connectors file. Without a path, every destination is refused.
func Load(path string, log *slog.Logger) (*Set, error) {
	var c config
	err := c.read(path)
	if err != nil {
		return nil, fmt.Errorf("connectors file %s: %w", path, err)
	}
	s := &Set{sources: map[string]kafka.Source{}, log: log, lag: kafka.NewLagGauge()}
	for _, source := range c.Kafka.Sources {
		s.sources["kafka:"+source.From+">"+source.To] = source
	}
	if s.webhooks, err = webhook.New(c.Webhooks); err != nil {
		return nil, fmt.Errorf("connectors file %s: webhooks: %w", path, err)
	}
	if s.kafka, err = kafka.New(c.Kafka); err != nil {
		return nil, fmt.Errorf("connectors file %s: kafka: %w", path, err)
	}
	return s, nil
}

func (c *config) read(path string) error {
	if path == "" {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return errors.Unwrap(err)
	}
	defer f.Close()
	d := yaml.NewDecoder(f)
	d.KnownFields(true)
	var mismatch *yaml.TypeError
	if err := d.Decode(c); errors.As(err, &mismatch) {
		return errors.New(unknownField.ReplaceAllString(strings.Join(mismatch.Errors, "; "), "unknown key $1"))
	} else if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	var more any
	if err := d.Decode(&more); more != nil || err != nil && !errors.Is(err, io.EOF) {
		return errors.New("the file must contain a single YAML document")
	}
	return nil
}
