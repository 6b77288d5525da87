package meshinstall

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

func TestLinks(t *testing.T) {
	for _, c := range []struct {
		name string
		// servers has each server's feeds, a bar, and its slots.
		servers     []string
		members     int
		unread      string
		lacksMember bool
	}{
		{name: "whole", servers: []string{"ba ca | ab ac", "ab cb | ba bc", "ac bc | ca cb"}, members: 3},
		{name: "two of three", servers: []string{"ba ca | ab ac", "ab cb | ba bc"}, members: 2, unread: "ac bc", lacksMember: true},
		{name: "slots named after their readers", servers: []string{"a a | b c", "b b | a c", "c c | a b"}, members: 3},
		{name: "two of those", servers: []string{"a a | b c", "b b | a c"}, members: 2, unread: "c c", lacksMember: true},
		{name: "one name for all", servers: []string{"s | s", "s | s"}, members: 2},
		{name: "a reader and a provider outside", servers: []string{"ba import | ab export", "ab | ba"}, members: 2, unread: "export"},
		{name: "one way", servers: []string{"| ab", "ab |"}},
	} {
		var reports []meshrecord.Report
		for _, server := range c.servers {
			feeds, slots, _ := strings.Cut(server, "|")
			r := meshrecord.Report{Feeds: strings.Fields(feeds), Slots: map[string]meshrecord.Slot{}}
			for name := range strings.FieldsSeq(slots) {
				r.Slots[name] = meshrecord.Slot{}
			}
			reports = append(reports, r)
		}
		l := linksOf(reports)
		assert.Equal(t, c.members, l.members, c.name)
		assert.Equal(t, c.unread, strings.Join(l.unreadSlots, " "), c.name)
		assert.Equal(t, c.lacksMember, l.lacksMember(), c.name)
	}
}
