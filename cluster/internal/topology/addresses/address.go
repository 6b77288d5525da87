package addresses

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

const (
	// loginTimeout is how long a login may take before other servers are preferred, and how
	// long sessions on those wait for a new server's identity. On a local network a login
	// takes a few milliseconds.
	loginTimeout = 250 * time.Millisecond
	// avoidDuration is how long a slow or failed address is dialed last.
	avoidDuration = 10 * time.Second
	// loginRoundTrips exceeds the round trips of a login with TLS and a password.
	loginRoundTrips = 10
	// addressTTL is how long an address is kept after it was last in a DNS response, which
	// may hold only some of the addresses.
	addressTTL = time.Minute
)

// server is the identity and role of a server. It is comparable.
type server struct {
	system     string // system identifies the cluster, and is empty if unknown.
	physicalID string // physicalID is the same for a primary and its physical replicas.
	writable   bool
	timeline   uint32 // timeline is 0 if unknown.
}

// address is the state of one address of the name.
type address struct {
	server
	instance     string    // instance differs between servers, and between two runs of one. It is empty if unknown.
	identified   bool      // identified is set once the server has reported its identity.
	roleKnown    bool      // roleKnown is set if writable is current.
	failed       bool      // failed is set if the last dial has failed.
	dialingSince time.Time // dialingSince is the start of the first dial since the last session, or zero.
	lastUsed     uint64    // lastUsed is the number of the last lookup that put the address first.
	resolvedAt   time.Time // resolvedAt is when DNS last returned the address.

	history        role.History
	selfReportedAt time.Time // selfReportedAt is when the query for history.Last was sent.
}

// fail records a failed dial. The role must be queried again; the timeline is kept.
func (a *address) fail() { a.failed, a.roleKnown, a.writable = true, false, false }

// avoided reports whether the address should be dialed last.
func (a *address) avoided(now time.Time) bool {
	wait := now.Sub(a.dialingSince)
	return !a.dialingSince.IsZero() && (a.failed || wait >= loginTimeout) && wait < avoidDuration
}

// order sorts the addresses for a login: avoided ones last, then the IP version that the
// resolver has put first, then the least recently used.
func order(found []string, known map[string]*address, now time.Time) []string {
	rank := func(addr string) (r int) {
		if known[addr].avoided(now) {
			r += 2
		}
		if isIPv6(addr) != isIPv6(found[0]) {
			r++
		}
		return r
	}
	return slices.SortedStableFunc(slices.Values(found), func(a, b string) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(known[a].lastUsed, known[b].lastUsed))
	})
}

func isIPv6(addr string) bool {
	a, err := netip.ParseAddrPort(addr)
	return err == nil && !a.Addr().Unmap().Is4()
}

// isMultipleServers reports whether there is more than one address of either IP version.
func isMultipleServers(found []string) bool {
	ipv4 := len(slices.DeleteFunc(slices.Clone(found), isIPv6))
	return ipv4 > 1 || len(found)-ipv4 > 1
}

// withPort returns host:port for a result of a lookup.
func withPort(found string, port uint16) string {
	if _, _, err := net.SplitHostPort(found); err == nil {
		return found
	}
	return net.JoinHostPort(found, strconv.Itoa(int(port)))
}

// Conflict describes two servers of one name that belong to different clusters.
type Conflict struct {
	AddressA, SystemA, AddressB, SystemB string
}

// findConflict returns two servers of different clusters, or nil.
func findConflict(known map[string]*address) *Conflict {
	var first string
	for _, addr := range slices.Sorted(maps.Keys(known)) {
		switch a := known[addr]; {
		case a.system == "":
		case first == "":
			first = addr
		case a.system != known[first].system:
			return &Conflict{AddressA: first, SystemA: known[first].system, AddressB: addr, SystemB: a.system}
		}
	}
	return nil
}

// leadToOneServer reports whether all addresses have shown the same server. The addresses of an IP version
// that has never answered don't count, because the program may have no route for that version.
func leadToOneServer(known map[string]*address) bool {
	var instance string
	answers := map[bool]bool{} // by isIPv6
	for addr, a := range known {
		if a.identified {
			instance, answers[isIPv6(addr)] = a.instance, true
		}
	}
	for addr, a := range known {
		if answers[isIPv6(addr)] && a.instance != instance {
			return false
		}
	}
	return instance != ""
}

var (
	errSuperseded = errors.New("another server of this host name belongs to another cluster, or has replaced this old primary; " +
		role.OldPrimaryRemedy + "; " + role.PromotedMemberRemedy)
	errReadOnly       = errors.New("the server is read-only, and another server of this host name is writable")
	errUnknownAddress = errors.New("the connection's address isn't among those of the host name")
)

// check returns an error if the other servers of the name rule out sessions on s.
func (s server) check(known map[string]*address) error {
	for _, other := range known {
		switch {
		case s.system != "" && other.system != "" && s.system != other.system:
			return errSuperseded
		case s.writable && s.timeline > 0 && other.timeline > s.timeline && other.physicalID == s.physicalID:
			return errSuperseded
		case !s.writable && other.writable:
			return errReadOnly
		}
	}
	return nil
}

// mustWait reports whether a new session on s has to wait for the response of another server,
// which may belong to another cluster, or be writable when s isn't.
func (s server) mustWait(known map[string]*address, now time.Time) bool {
	for _, other := range known {
		harmless := other.roleKnown || s.writable && (other.identified || s.system == "")
		unreachable := other.failed || !other.dialingSince.IsZero() && now.Sub(other.dialingSince) >= loginTimeout
		if !harmless && !unreachable {
			return true
		}
	}
	return false
}
