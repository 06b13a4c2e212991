package connector

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"reflect"
	"strings"

	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/internal/userpath"
	"github.com/granary-dev/granary/internal/yamlfile"
	"github.com/granary-dev/granary/messaging/connector/kafka"
	"github.com/granary-dev/granary/messaging/connector/push"
	"github.com/granary-dev/granary/messaging/connector/webhook"
)

const maxConfigBytes = 1 << 20

type config struct {
	Webhooks webhook.Config `yaml:"webhooks"`
	Kafka    kafka.Config   `yaml:"kafka"`
}

// Load reads a connectors file. Without a path, every destination is refused.
func Load(path string, log *slog.Logger) (*Set, error) {
	var c config
	err := c.read(path)
	if err != nil {
		return nil, fmt.Errorf("connectors file %s: %w", path, err)
	}
	s := &Set{sources: map[string]kafka.Source{}, log: log, Metrics: push.NewMetrics()}
	for _, source := range c.Kafka.Sources {
		s.sources[source.Name()] = source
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
	text, err := io.ReadAll(io.LimitReader(f, maxConfigBytes+1))
	if err != nil {
		return err
	}
	if len(text) > maxConfigBytes {
		return fmt.Errorf("larger than %d MiB", maxConfigBytes>>20)
	}
	if err := yamlfile.Unmarshal(string(text), c); err != nil {
		return spelling.WithInvisible(err, string(text))
	}
	return expandPaths(reflect.ValueOf(c), "")
}

// expandPaths applies [userpath.Expand] to every setting whose key ends in _file or _dir.
func expandPaths(v reflect.Value, key string) (err error) {
	switch v = reflect.Indirect(v); {
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				err = cmp.Or(err, expandPaths(value, field.Tag.Get("yaml")))
			}
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			err = cmp.Or(err, expandPaths(v.Index(i), key))
		}
	case v.Kind() == reflect.String && (strings.HasSuffix(key, "_file") || strings.HasSuffix(key, "_dir")):
		path, err := userpath.Expand(v.String())
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		v.SetString(path)
	}
	return err
}
