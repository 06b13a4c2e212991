package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/auth"
)

const (
	signInFile = "sign-in.json"
	tokenFile  = "token"
	// TokenPath is the token endpoint of a console that has a client secret.
	TokenPath       = Path + tokenFile
	maxTokenRequest = 64 << 10
	// discoveryWait keeps an unresponsive provider from holding up the page, on which API keys still work.
	discoveryWait = 2 * time.Second
)

func (c Handler) signIn(ctx context.Context) (auth.SignIn, error) {
	if c.SignIn == nil {
		return auth.SignIn{}, nil
	}
	settings, err := c.SignIn(ctx)
	if settings.Confidential {
		settings.Token = tokenFile // relative, because a proxy may mount the node under a path
	}
	return settings, err
}

// ServeToken answers a POST to [TokenPath] as a provider's token endpoint does. It needs [Handler.Redeem].
func (c Handler) ServeToken(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	r.Body = http.MaxBytesReader(w, r.Body, maxTokenRequest)
	_ = r.ParseForm() // Redeem refuses an incomplete form
	tokens, err := c.Redeem(r.Context(), r.PostForm)
	switch refusal, refused := errors.AsType[*auth.GrantError](err); {
	case refused:
		writeJSON(w, http.StatusBadRequest, refusal)
	case err != nil:
		writeJSON(w, http.StatusServiceUnavailable,
			auth.GrantError{Code: "temporarily_unavailable", Description: err.Error()})
	default:
		writeJSON(w, http.StatusOK, tokens)
	}
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body)
}

func (c Handler) serveSignIn(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	settings, err := c.signIn(r.Context())
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, http.StatusOK, settings)
}

// pagePolicy lets the page call the token endpoint. Until that is discovered, the issuer's origin is the best guess.
func (c Handler) pagePolicy(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, discoveryWait)
	defer cancel()
	settings, _ := c.signIn(ctx) // serveSignIn reports the error
	u, err := url.Parse(cmp.Or(settings.Token, settings.Issuer))
	if err != nil || u.Host == "" {
		return contentSecurityPolicy
	}
	return strings.Replace(contentSecurityPolicy, connectSelf, connectSelf+" "+u.Scheme+"://"+u.Host, 1)
}
