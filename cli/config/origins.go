package config

import (
	"errors"
	"net/url"
	"strings"
)

// origins is a comma-separated list of web origins, stored as browsers send them.
type origins struct{ to *[]string }

func (v origins) String() string { return strings.Join(*v.to, ",") }
func (v origins) Type() string   { return "URL" }
func (v origins) Set(text string) error {
	*v.to = nil
	for _, one := range strings.Fields(strings.ReplaceAll(strings.ToLower(text), ",", " ")) {
		one = strings.TrimSuffix(one, "/")
		u, err := url.Parse(one)
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" ||
			one != u.Scheme+"://"+u.Host || strings.Contains(one, "*") {
			return errors.New("want origins without a path or wildcard, such as http://granary.internal:7080")
		}
		*v.to = append(*v.to, strings.TrimSuffix(one, map[string]string{"http": ":80", "https": ":443"}[u.Scheme]))
	}
	return nil
}
