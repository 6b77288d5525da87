package dedup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOlderIDsWithThePathOfACookie(t *testing.T) {
	recording := Recording{Hide: strings.Clone, HideWithPaths: strings.NewReplacer("/checkout", "(hidden)", "/preorder", "(hidden)").Replace}
	checkout, preorder, other := faultOf("POST /checkout", "users"), faultOf("POST /preorder", "users"), faultOf("POST /other", "users")
	for _, id := range []string{
		"half done: POST (hidden)", "v2 half done: POST (hidden)", "v3 half done: POST (hidden)", "v4 half done: POST (hidden)",
		"v5 half done: POST (hidden); damages users", "v6 half done: POST (hidden); damages users",
	} {
		b := NewBaseline([]string{id}, nil, recording)
		assert.True(t, b.Accepts(checkout) && b.Accepts(preorder), id)
		assert.False(t, b.Accepts(other), id)
		assert.Empty(t, b.AmbiguousIDs([]Effect{checkout, checkout, other}), id)
		assert.Regexp(t, `^The baseline's ID "(v\d )?half done: POST \(hidden\)" .* 2 routes: POST /checkout, POST /preorder\. .*again\.$`,
			strings.Join(b.AmbiguousIDs([]Effect{preorder, checkout, other}), "\n"), id)
	}

	b := NewBaseline([]string{"v7 half done: POST /checkout; damages users", "v7 half done: POST (hidden); damages users"}, nil, recording)
	assert.True(t, b.Accepts(checkout))
	assert.False(t, b.Accepts(preorder))

	b = NewBaseline([]string{"v7 half done: POST /preorder; damages users", "v6 half done: POST (hidden); damages users"}, nil, recording)
	assert.Empty(t, b.AmbiguousIDs([]Effect{checkout, preorder}), "one of them has an ID of its own")
}
