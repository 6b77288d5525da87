package dedup

import (
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/internal/sliceset"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Before VersionOfCookieWords, each long word of a cookie's sentence was hidden, also in the routes and tables
// of an ID. Such an ID is compared with names in which the same words are hidden. Before VersionOfCookiePaths,
// that also holds for a path in a cookie. Before VersionOfInnerTokens, an ID may print the token of a cookie's URL.

// longWord matches a word of a route that those versions may have hidden.
var longWord = regexp.MustCompile(`[a-zA-Z][a-z_-]{7,}`)

// hide replaces the secrets in an ID, as the version of that ID has.
func (b *Baseline) hide(id string) string { return b.hideAs(VersionOf([]string{id}, nil), id) }

// hideAs replaces the secrets in a name as a version has.
func (b *Baseline) hideAs(version int, name string) string {
	switch {
	case version < VersionOfCookieWords:
		return b.hideAsBefore(name)
	case version < VersionOfCookiePaths:
		return b.recording.HideWithPaths(name)
	case version < VersionOfInnerTokens:
		return b.recording.HideWithoutInnerTokens(name)
	}
	return b.recording.Hide(name)
}

// hideAsBefore replaces the secrets in a name as the versions before VersionOfCookieWords have.
func (b *Baseline) hideAsBefore(name string) string {
	name = b.recording.HideWithPaths(name)
	for _, word := range b.hiddenWords {
		name = strings.ReplaceAll(name, word, secret.Hidden)
	}
	return name
}

// findHiddenWords sets hiddenWords. If a message has been reworded since, the present cookies lack the word
// of a hidden route. The word then comes from the only present route that fits, and that no report lists.
func (b *Baseline) findHiddenWords(ids []string, reports []*report.Report) {
	b.setHiddenWords(b.recording.CookieWords)
	listed := map[string]bool{}
	for _, r := range reports {
		ids = slices.Concat(ids, r.IDs())
		for _, route := range r.Routes {
			listed[route.Route] = true
		}
	}
	explained, words := map[string]bool{}, map[string][]string{}
	for route := range b.recording.Statements {
		name := b.hideAsBefore(route)
		explained[name] = true
		for _, word := range longWord.FindAllString(name, -1) {
			if hidden := strings.ReplaceAll(name, word, secret.Hidden); !listed[name] {
				words[hidden] = append(words[hidden], word)
			}
		}
	}
	all := slices.Clone(b.hiddenWords)
	for hidden, candidates := range words {
		if len(candidates) == 1 && !explained[hidden] && slices.ContainsFunc(ids, func(id string) bool { return isOlderIDOf(id, hidden) }) {
			all = append(all, candidates[0])
		}
	}
	b.setHiddenWords(all)
}

// setHiddenWords puts the longest words first, because one may contain another. It omits "password",
// which no version has hidden in a name.
func (b *Baseline) setHiddenWords(words []string) {
	b.hiddenWords = sliceset.Without(union(words, nil), []string{"password"})
	slices.SortStableFunc(b.hiddenWords, func(a, b string) int { return len(b) - len(a) })
}

// isOlderIDOf reports whether an ID is from before VersionOfCookieWords, and names a route.
func isOlderIDOf(id, route string) bool {
	endsRoute := func(end string) bool { return strings.Contains(id+";", " "+route+end) }
	return VersionOf([]string{id}, nil) < VersionOfCookieWords && slices.ContainsFunc([]string{":", ";", " and "}, endsRoute)
}
