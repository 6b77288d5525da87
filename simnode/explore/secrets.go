package explore

import (
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// secrets has the tokens, cookies and passwords of a recording's requests and responses. It is safe for
// concurrent use.
type secrets struct {
	// values has all of them, and passwords a part. They are for record.Run.
	values, passwords []string
	// cookieWords, hideWithPaths and hideWithoutInnerTokens are for dedup.Recording.
	cookieWords                           []string
	hideWithPaths, hideWithoutInnerTokens func(string) string
	hider                                 *explain.Hider
	// hidden has each text that hide has seen, with its result. A search takes a step for each secret, and a
	// sweep hides the same few texts for each request.
	hidden *sync.Map
}

// minVariableSecret is the length below which the value of a variable is more likely a setting.
const minVariableSecret = 8

// collectSecrets returns the secrets of a recording, and passes them to the function of WatchSecrets.
func (c Config) collectSecrets(exchanges []*traffic.Exchange) secrets {
	known := inheritedSecrets()
	for _, x := range exchanges {
		x.Request.AddSecrets(known)
		x.Response.AddSecrets(known)
	}
	if c.sawSecrets != nil {
		c.sawSecrets(known)
	}
	operations := traffic.Operations(exchanges)
	s := newSecrets(known, operations)
	for _, x := range exchanges {
		s.cookieWords = appendNew(s.cookieWords, x.CookieWords()...)
	}
	olderHide := func(add func(*traffic.Exchange, secret.Known)) func(string) string {
		olderSecrets := sync.OnceValue(func() secrets {
			older := inheritedSecrets()
			for _, x := range exchanges {
				add(x, older)
			}
			return newSecrets(older, operations)
		})
		return func(text string) string { return olderSecrets().hide(text) }
	}
	s.hideWithoutInnerTokens = olderHide((*traffic.Exchange).AddSecretsOfVersion7)
	s.hideWithPaths = s.hideWithoutInnerTokens
	if slices.ContainsFunc(exchanges, func(x *traffic.Exchange) bool { return x.CookiePaths() != nil }) {
		s.hideWithPaths = olderHide((*traffic.Exchange).AddSecretsOfVersion6)
	}
	return s
}

// inheritedSecrets returns the secrets in the environment. The service inherits them, and may log them.
func inheritedSecrets() secret.Known {
	known := secret.Known{}
	for _, variable := range os.Environ() {
		if name, value, _ := strings.Cut(variable, "="); secret.IsParameter(name) && len(value) >= minVariableSecret && !filepath.IsAbs(value) {
			known.Add(name, value)
		}
	}
	return known
}

// serverPasswords returns the password of Config.Postgres, which the programs get too. It returns none if that is
// the user's name, because a hidden name would give it away.
func (c Config) serverPasswords() []string {
	if c.Postgres == "" {
		return nil
	}
	server, err := pgconn.ParseConfig(c.Postgres)
	if err != nil || server.Password == "" || server.Password == server.User {
		return nil
	}
	return []string{server.Password}
}

func newSecrets(known secret.Known, operations []string) secrets {
	s := secrets{values: slices.AppendSeq([]string{}, maps.Keys(known)), hidden: new(sync.Map)}
	s.passwords = slices.DeleteFunc(slices.Clone(s.values), func(value string) bool { return known[value] != secret.PasswordName })
	s.hider = explain.NewHider(&record.Run{Secrets: s.values, Passwords: s.passwords}, operations)
	return s
}

// WatchSecrets makes a sweep call f with the secrets of its recording, before it calls ReplayLine. f must
// not change them.
func (simtestAPI) WatchSecrets(cfg *Config, f func(secret.Known)) { cfg.sawSecrets = f }

// hide replaces the secrets in a text.
func (s secrets) hide(text string) string {
	if result, ok := s.hidden.Load(text); ok {
		return result.(string)
	}
	result := s.hider.Hide(text)
	s.hidden.Store(text, result)
	return result
}

// percentEscape matches an escaped byte of a URL.
var percentEscape = regexp.MustCompile(`%[[:xdigit:]]{2}`)

// hideInProse replaces the secrets in a text that the service has worded, even a short one that stands alone in a
// sentence, and one in an escaped URL, as in /login?next=%2Fpay%3Fkey%3Dabc. Such a text loses its escapes.
func (s secrets) hideInProse(text string) string {
	known := secret.Known{}
	known.Add("", s.values...)
	text = known.Hide(s.hide(text))
	unescaped := percentEscape.ReplaceAllStringFunc(text, func(escape string) string {
		plain, _ := url.PathUnescape(escape) // the pattern admits only valid escapes
		return plain
	})
	if hidden := known.Hide(s.hide(unescaped)); hidden != unescaped {
		return hidden
	}
	return text
}
