package config

import (
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/auth"
)

const (
	keyRateLimit = "auth.rate_limit"
	keyStaleness = "auth.max_staleness"
	keyIssuer    = "oidc.issuer"
	keyAudience  = "oidc.audience"
	keySubjects  = "oidc.subject_roles"
	keyGroups    = "oidc.group_roles"
	keySecret    = "oidc.console_client_secret_file"
	keyClients   = "oidc.client_ids"
	keyConsole   = "oidc.console_client_id"
	keyScopes    = "oidc.console_scopes"
	// leastStaleness outlasts an ordinary election.
	leastStaleness = 5 * time.Second
)

var defaultAuth = auth.Options{
	MaxStaleness: auth.DefaultMaxStaleness,
	OIDC:         auth.OIDC{RolesClaim: auth.DefaultRolesClaim, ConsoleScopes: auth.DefaultConsoleScopes},
}

func (e *Effective) checkAuth(wrong func(key, format string, args ...any)) {
	if e.Auth.MaxStaleness < leastStaleness {
		wrong(keyStaleness, "must be at least %v", leastStaleness)
	}
	if e.Auth.RateLimit > 0 && e.CertsDir == "" {
		wrong(keyRateLimit, "needs certs_dir, which enables authentication")
	}
	if path := e.Auth.OIDC.ConsoleClientSecretFile; path != "" {
		if _, err := auth.ReadClientSecret(path); err != nil {
			wrong(keySecret, "%v", err)
		}
	}
	switch oidc := e.Auth.OIDC; {
	case oidc.ConsoleClientID == "" && oidc.ConsoleClientSecretFile != "":
		wrong(keySecret, "needs %s", keyConsole)
	case oidc.Issuer == "" && oidc.GroupRoles != "":
		wrong(keyGroups, "needs %s", keyIssuer)
	case oidc.Issuer == "" && oidc.SubjectRoles != "":
		wrong(keySubjects, "needs %s", keyIssuer)
	case oidc.Issuer == "" && oidc.ClientIDs != "":
		wrong(keyClients, "needs %s", keyIssuer)
	case oidc.Issuer == "" && oidc.ConsoleClientID != "":
		wrong(keyConsole, "needs %s", keyIssuer)
	case oidc.ConsoleScopes != "" && !slices.Contains(strings.Fields(oidc.ConsoleScopes), "openid"):
		wrong(keyScopes, "must be separated by spaces and include openid")
	case oidc.Issuer == "" && oidc.Audience == "":
	case oidc.Issuer == "":
		wrong(keyAudience, "needs %s", keyIssuer)
	case auth.CheckIssuer(oidc.Issuer) != nil:
		wrong(keyIssuer, "%v", auth.CheckIssuer(oidc.Issuer))
	case oidc.Audience == "":
		wrong(keyIssuer, "needs %s, so that tokens for other applications are refused", keyAudience)
	case e.CertsDir == "":
		wrong(keyIssuer, "needs certs_dir, which enables authentication")
	}
}

// roleMap has the roles of OIDC subjects or groups, stored on one line.
type roleMap struct {
	to *string
	// noun is SUBJECT or GROUP.
	noun string
}

func (v roleMap) String() string { return *v.to }
func (v roleMap) Type() string   { return v.noun + "=ROLE" }
func (v roleMap) Set(text string) error {
	_, err := auth.ParseRoleMap(text)
	if err == nil {
		*v.to = strings.Join(auth.RoleMapEntries(text), " ")
	}
	return err
}
