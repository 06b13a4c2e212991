package dataset

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

const hostPattern = `[\pL\pN_-]+(?:\.[\pL\pN_-]+)+`

var (
	hostOrEmail = lazyregexp.MustCompile(`^(?:[^\s,;|@"]*@|\*?\.)?` + hostPattern + `$`)
	adblockHost = lazyregexp.MustCompile(`^\|\|(` + hostPattern + `)\^$`)
	commentLine = lazyregexp.MustCompile(`^(?:[#;!]|//(?:\s|$)|(?i:\[adblock.*\]$)|sep=.$)`)
	// hashtag is a key, such as the order #1001, although it starts like a comment.
	hashtag     = lazyregexp.MustCompile(`^(?:#[\pL\pN_][\pL\pN_-]*|![^\s|-]\S*)$`)
	cellError   = lazyregexp.MustCompile(`^#(?:N/A|[A-Z/0]+[!?])$`)
	commentMark = lazyregexp.MustCompile(`\s+(?:[#;]|//)`)
	// wordComment is a comment after any word. "Store #12" has none.
	wordComment = lazyregexp.MustCompile(`^\S+\s+#\s+\pL`)
	quotedKey   = lazyregexp.MustCompile(`^"(?:[^"]|"")*"$`)
	// dnsRule is a line for dnsmasq, Unbound or a zone file.
	dnsRule = lazyregexp.MustCompile(`^(?:(?:address|server|local)=/|local-(?:zone|data):|` +
		`[\w*.-]+\s+(?:\d+\s+)?(?:IN\s+)?(?:CNAME\s|(?:A|AAAA)\s+(?:\d+\.\d+\.|\w*:)))`)
	// countedHost is in lower case, unlike a merchant such as "Shop.com 1234".
	countedHost = lazyregexp.MustCompile(`^[a-z\d_*@.+-]+\.[a-z][a-z\d-]+\s+[\d.]+$`)

	sinkholes = []string{"0.0.0.0", "127.0.0.1", "::", "::1"}
	// ownHosts are the names with which every hosts file starts.
	ownHosts = lazyregexp.MustCompile(`^(?:local|localhost|localhost\.localdomain|broadcasthost|ip6-[a-z]+|0\.0\.0\.0)$`)
)

func isAddress(text string) bool {
	text, _, _ = strings.Cut(text, "/")
	_, err := netip.ParseAddr(text)
	return err == nil
}

func isNetworkKey(text string) bool { return isAddress(text) || hostOrEmail.MatchString(text) }

// isCommentLine reports whether a whole line is a comment.
func isCommentLine(line string, addresses bool) bool {
	mayBeData := !addresses && hashtag.MatchString(line) || cellError.MatchString(line)
	return commentLine.MatchString(line) && !mayBeData || tabular.IsDecoration(line)
}

// keysOfLine reads a line of a plain list, a hosts file or an Adblock list of domains. It refuses a line that may have
// several values, because a key that is misread would match no event.
func keysOfLine(line, delimiters string) (keys []string, ok bool) {
	line = strings.TrimRight(line, delimiters+" \t")
	if quotedKey.MatchString(line) {
		return []string{strings.TrimSpace(strings.ReplaceAll(line[1:len(line)-1], `""`, `"`))}, true
	}
	line = withoutComment(line)
	if host := adblockHost.FindStringSubmatch(line); host != nil {
		return host[1:], true
	}
	words := strings.Fields(line)
	first, last, isSpan := strings.Cut(line, "-")
	switch {
	case len(words) == 0:
		return nil, true
	case line[0] == '"', strings.ContainsAny(line, delimiters+"\t") && !isHostsLine(words), commentMark.MatchString(line),
		isSpan && isAddress(first) && isAddress(last):
		return nil, false
	case isHostsLine(words):
		return slices.DeleteFunc(words[1:], ownHosts.MatchString), true
	}
	several := len(words) > 1 && (isAddress(words[0]) || isNetworkKey(words[0]) && isNetworkKey(words[1]))
	return []string{line}, !several && !countedHost.MatchString(line)
}

func isHostsLine(words []string) bool {
	isOther := func(name string) bool {
		blocked := slices.Contains(sinkholes, words[0]) && hostOrEmail.MatchString(name) && !isAddress(name)
		return !blocked && !ownHosts.MatchString(name)
	}
	return len(words) > 1 && isAddress(words[0]) && !slices.ContainsFunc(words[1:], isOther)
}

// withoutComment leaves a comment that could be a part of the key, or a second key.
func withoutComment(line string) string {
	mark := commentMark.FindStringIndex(line)
	if mark == nil {
		return line
	}
	data := line[:mark[0]]
	next, _, _ := strings.Cut(line[mark[1]:], ";")
	if line[mark[1]-1] == ';' && isNetworkKey(strings.TrimSpace(next)) {
		return line
	}
	if isNetworkKey(data) || adblockHost.MatchString(data) || isHostsLine(strings.Fields(data)) ||
		wordComment.MatchString(line) {
		return data
	}
	return line
}
