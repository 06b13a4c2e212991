package config

import (
	"strings"
	"testing"
)

func TestAuthRules(t *testing.T) {
	w := &world{t: t, dir: t.TempDir()}
	for file, want := range map[string]string{
		"auth: {max_staleness: 4s}":                  "at least 5s",
		"auth: {rate_limit: 1}":                      "needs certs_dir",
		"oidc: {subject_roles: a=read}":              "needs oidc.issuer",
		"oidc: {group_roles: '\"a b\"=read'}":        "needs oidc.issuer",
		"oidc: {group_roles: a b=read}":              "in double quotes",
		"oidc: {console_client_secret_file: a}":      "needs oidc.console_client_id",
		"oidc: {console_client_secret_file: b}":      "cannot read the file",
		"oidc: {client_ids: a}":                      "needs oidc.issuer",
		"oidc: {subject_roles: a=root}":              "invalid role",
		"oidc: {subject_roles: 'a=read,b=admin'}":    "separated by spaces",
		"oidc: {console_client_id: a}":               "needs oidc.issuer",
		"oidc: {console_scopes: 'openid,email'}":     "include openid",
		"oidc: {audience: a}":                        "needs oidc.issuer",
		"oidc: {issuer: 'https://idp'}":              "needs oidc.audience",
		"oidc: {issuer: 'http://idp', audience: a}":  "want an https URL",
		"oidc: {issuer: 'https://idp', audience: a}": "needs certs_dir",
	} {
		if _, err := w.load("data_dir: d\n" + file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", file, err, want)
		}
	}
}
