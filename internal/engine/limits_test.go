package engine

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The reference names each known way in which an engine breaks a guarantee.
func TestGuaranteesStateTheirLimits(t *testing.T) {
	const section, fence, tokens = `### %s\n\n(- .*\n)*`, "- Commit fence: yes, .*", "- Causality tokens: yes, .*"
	for name, lines := range map[string][]string{
		"postgres":    {fence + "asynchronous standby", tokens + "asynchronous standby"},
		"aurora":      {fence + "unplanned failover of a global database", tokens + "unplanned failover of a global database"},
		"citus":       {fence + "prepared", tokens + "crashed worker.*prepared.*up to a minute", tokens + "asynchronous standby"},
		"cockroachdb": {fence + "another cluster", tokens + "Follower reads"},
		"yugabyte":    {fence + "xCluster", tokens + "yb_read_from_followers"},
	} {
		for _, line := range lines {
			assert.True(t, regexp.MustCompile(fmt.Sprintf(section, name)+line).MatchString(profileSections()), "%s: %s", name, line)
		}
	}
}
