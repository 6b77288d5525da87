package textsearch

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// cut skips a form without trying its pattern, so no match may lack what the form needs.
func TestEachTokenHasWhatItsFormNeeds(t *testing.T) {
	for _, f := range forms() {
		rapid.Check(t, func(t *rapid.T) {
			token := rapid.StringMatching(f.String()).Draw(t, "token")
			word, _, _ := strings.Cut(token, " ")
			require.True(t, f.needs == "" || strings.ContainsAny(word, f.needs), "%q lacks one of %q", token, f.needs)
		})
	}
}
