package webhook

import (
	"cmp"
	"errors"
	"net/url"
	"regexp"
	"strings"
)

const maxURL = 2048

var (
	defaultPorts = map[string]string{"http": "80", "https": "443"}
	validHost    = regexp.MustCompile(`^[\w.:-]+$`)
	// Servers disagree on how to normalize dot segments, escapes, backslashes and semicolons, so all are refused.
	validPath = regexp.MustCompile(`^(/\.*[\w~:@=,+-][\w.~:@=,+-]*)*/?$`)
)

// destination is a normalized URL, whose path ends in a slash.
type destination struct{ scheme, host, port, path string }

// parseDestination never quotes the URL, because a refused one may contain a credential.
func parseDestination(text string) (destination, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || len(text) > maxURL || defaultPorts[u.Scheme] == "" || !validHost.MatchString(u.Hostname()):
		return destination{}, errors.New("want an http or https URL of at most 2,048 bytes, without wildcards")
	case u.User != nil || strings.ContainsAny(text, "?#"):
		return destination{}, errors.New("the URL is not secret, so it must have no user, query or fragment")
	case !validPath.MatchString(u.EscapedPath()):
		return destination{}, errors.New("the URL's path may have only letters, digits and -._~:@=,+ " +
			"and no empty or dot segments")
	}
	return destination{scheme: u.Scheme, host: strings.ToLower(u.Hostname()),
		port: cmp.Or(u.Port(), defaultPorts[u.Scheme]), path: strings.TrimSuffix(u.Path, "/") + "/"}, nil
}

func (d destination) within(allowed destination) bool {
	return d.scheme == allowed.scheme && d.host == allowed.host && d.port == allowed.port &&
		strings.HasPrefix(d.path, allowed.path)
}
