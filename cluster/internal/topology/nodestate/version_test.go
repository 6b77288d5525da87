package nodestate

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOldestVersion(t *testing.T) {
	beside18 := func(m Membership, version string) int {
		states := make([]State, 2)
		states[0].Membership, states[0].Version = m, version
		states[1].Version = "18.1"
		return OldestVersion(states)
	}
	assert.Equal(t, 0, OldestVersion(nil))
	assert.Equal(t, 0, beside18(Member, ""))
	assert.Equal(t, 16, beside18(Member, "16.4 (Debian 16.4-1)"))
	assert.Equal(t, 17, beside18(Leaving, "17beta1"))
	assert.Equal(t, 18, beside18(Joining, ""))
}
