package config

import (
	"errors"
	"net/url"
	"strconv"
)

// collectorURL is the address of an OTLP/HTTP collector, or empty.
type collectorURL struct{ to *string }

func (v collectorURL) String() string { return *v.to }
func (v collectorURL) Type() string   { return "URL" }
func (v collectorURL) Set(text string) error {
	switch u, err := url.Parse(text); {
	case text == "":
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https":
		return errors.New("want an http or https URL, such as http://collector:4318")
	case u.User != nil || u.RawQuery != "":
		return errors.New("want a URL without a user or query; put credentials in OTEL_EXPORTER_OTLP_HEADERS")
	}
	*v.to = text
	return nil
}

// fraction is a number from 0 to 1.
type fraction struct{ to *float64 }

func (v fraction) String() string { return strconv.FormatFloat(*v.to, 'f', -1, 64) }
func (v fraction) Type() string   { return "fraction" }
func (v fraction) Set(text string) error {
	if f, err := strconv.ParseFloat(text, 64); err == nil && f >= 0 && f <= 1 {
		*v.to = f
		return nil
	}
	return errors.New("want a number from 0 to 1")
}
