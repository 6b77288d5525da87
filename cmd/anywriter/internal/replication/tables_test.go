package replication

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A slot's name is unique only within its server, so a subscription may read either of two providers.
func TestLackedTablesWithEqualSlotNames(t *testing.T) {
	s := Subscription{Slot: "c", Publications: []string{"p"}, Tables: []string{"applied"}}
	all := Catalogs{
		{Server: Server{Addr: "a"}, Slots: []string{"c"}},
		{Server: Server{Addr: "b"}, Slots: []string{"c"}},
		{Server: Server{Addr: "c"}, Slots: []string{"c"}, Subscriptions: []Subscription{s}},
	}
	offers := map[Server]publishing{
		all[0].Server: {Published: []publishedTable{{"applied", "p"}, {"new", "p"}, {"only_a", "p"}, {"other", "q"}}},
		all[1].Server: {Published: []publishedTable{{"applied", "p"}, {"new", "p"}, {"other", "q"}}},
	}
	assert.Equal(t, []string{"new"}, lackedTables(s, all.ProvidersOf(all[2], s), offers))
	assert.ElementsMatch(t, []string{"new", "only_a"}, lackedTables(s, all[:1], offers))
	assert.Empty(t, lackedTables(s, nil, offers), "the provider isn't listed")
}

func TestLocalTables(t *testing.T) {
	p := publishing{
		Published:   []publishedTable{{VerifySchema + ".markers", "p"}, {"public.a", "unread"}, {"public.a", "q"}},
		Unpublished: []string{"public.b"},
	}
	local, sendsAny := p.localTables([]string{"p"})
	assert.Equal(t, []string{"public.a", "public.b"}, local)
	assert.False(t, sendsAny, "verify's tables aren't the user's")
	local, sendsAny = p.localTables([]string{"p", "q"})
	assert.Equal(t, []string{"public.b"}, local)
	assert.True(t, sendsAny)
}
