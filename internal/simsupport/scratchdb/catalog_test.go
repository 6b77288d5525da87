package scratchdb

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestUncommittedTellsATransactionFromOtherSessions(t *testing.T) {
	for name, c := range map[string]struct {
		aspect                aspect
		before, inside, after string
		want                  bool
	}{
		"unchanged":                          {roleDefinition, "a", "a", "a", false},
		"created":                            {roleIdentity, "", "a", "", true},
		"changed":                            {databaseDefinition, "a", "b", "a", true},
		"dropped":                            {roleIdentity, "a", "", "a", true},
		"created by another session, early":  {roleIdentity, "", "a", "a", false},
		"created by another session, late":   {roleIdentity, "", "", "a", false},
		"dropped by another session":         {roleIdentity, "a", "a", "", false},
		"changed twice by another session":   {databaseDefinition, "a", "b", "c", false},
		"a database newer than the snapshot": {databaseIdentity, "a", "", "a", false},
	} {
		view := func(hash string) state {
			if hash == "" {
				return state{}
			}
			return state{{aspect: c.aspect, oid: 1}: hash}
		}
		assert.Equal(t, c.want, len(uncommitted(view(c.before), view(c.inside), view(c.after))) > 0, name)
	}
}
