package nodestate

import (
	"slices"
	"strconv"
	"strings"
)

// OldestVersion returns the lowest major version among the nodes that may have work, or 0 if one of
// them has never reported a version. The role doesn't matter: a standby has its primary's version,
// and a subscriber would commit a function's write.
func OldestVersion(states []State) int {
	var versions []int
	for i := range states {
		if s := &states[i]; s.Membership != Joining {
			versions = append(versions, majorVersion(s.Version))
		}
	}
	if len(versions) == 0 {
		return 0
	}
	return slices.Min(versions)
}

// majorVersion returns the number with which a server_version begins, or 0.
func majorVersion(version string) int {
	rest := strings.TrimLeft(version, "0123456789")
	major, err := strconv.Atoi(strings.TrimSuffix(version, rest))
	if err != nil {
		return 0
	}
	return major
}
