package core

import (
	"regexp"
	"strings"
	"testing"
)

// words returns all sequences of up to length parts.
func words(length int, parts ...string) []string {
	all := []string{""}
	if length > 0 {
		for _, rest := range words(length-1, parts...) {
			for _, part := range parts {
				all = append(all, part+rest)
			}
		}
	}
	return all
}

func TestLikeAgreesWithRegexp(t *testing.T) {
	toRegexp := strings.NewReplacer(`\%`, "%", "%", ".*", "_", ".")
	texts := words(4, "a", "é", "%")
	for _, pattern := range words(4, "a", "é", "%", "_", `\%`) {
		want := regexp.MustCompile("^" + toRegexp.Replace(pattern) + "$")
		for _, text := range texts {
			if got, err := matchLike(nil, text, pattern); err != nil || got != want.MatchString(text) {
				t.Fatalf("%q LIKE %q gives %v, %v", text, pattern, got, err)
			}
		}
	}
}
