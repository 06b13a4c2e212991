package excerpt

import "regexp"

const redacted = "[redacted]"

var (
	tokens      = regexp.MustCompile(`gry_[0-9a-f]{12}_\w+|eyJ[\w-]{8,}\.[\w.-]+`)
	urlPassword = regexp.MustCompile(`://[^\s"/:]*:[^\s"]*@`)
	// These two match URLs that do not parse, such as one with an unescaped password or without a scheme.
	urlUser  = regexp.MustCompile(`(?s)^(?:(\w+://)|[^:]*:).*@`)
	urlQuery = regexp.MustCompile(`(?s)([:/][^?]*\?).+`)
)

// Redact hides API keys, JWTs and the passwords of URLs in a message. Call it before shortening the message.
func Redact(message string) string {
	return urlPassword.ReplaceAllString(tokens.ReplaceAllString(message, redacted), "://"+redacted+"@")
}

// RedactValue is [Redact] for one rejected setting. It also hides what may be the user or query of a URL.
func RedactValue(value string) string {
	return Redact(urlQuery.ReplaceAllString(urlUser.ReplaceAllString(value, "${1}"+redacted+"@"), "${1}"+redacted))
}
