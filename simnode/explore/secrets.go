package explore

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/secret"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// secrets has the tokens, cookies and passwords of a recording's requests and responses.
type secrets []string

// minVariableSecret is the length below which the value of a variable is more likely a setting.
const minVariableSecret = 8

func (c Config) collectSecrets(exchanges []*traffic.Exchange) secrets {
	found := map[string]bool{}
	for _, variable := range os.Environ() { // the service inherits them, and may log them
		if name, value, _ := strings.Cut(variable, "="); secret.IsParameter(name) && len(value) >= minVariableSecret && !filepath.IsAbs(value) {
			found[value] = true
		}
	}
	for _, x := range exchanges {
		for _, s := range append(x.Request.Secrets(), x.Response.Secrets()...) {
			found[s] = true
		}
	}
	return slices.Collect(maps.Keys(found))
}

// hide replaces the secrets in a text.
func (s secrets) hide(text string) string {
	return explain.Hide(text, &record.Run{Secrets: append(secret.RandomWords(text), s...)})
}
