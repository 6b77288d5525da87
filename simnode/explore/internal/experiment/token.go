package experiment

import (
	"errors"
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// A token names an experiment, and then has the token of one of its runs. A new recording has other IDs
// and, after a fix, other statements, so a request is named by its route, its status and its number among
// those. Version e1 has the routes of traffic.LegacyRoutes, and doesn't tell an error in the body from a
// success. Version e3 has only Fresh, which names the recorded request: a replay chooses the copy again.
// In "e2-pair-6c28de39n1-2b747467n1", each request is the FNV-1a hash of its route and status, and that number. The
// routes of e1 have no operation, and {id} for a version. A replay records the client again.
var tokenForm = regexp.MustCompile(`^(?:e[12]-(alone|twice|again|pair)|e3-(fresh))((?:-[0-9a-f]{8}n[1-9]\d{0,4}){1,2})\.(.+)$`)

func hashOf(route, status string) uint32 {
	h := fnv.New32a()
	_, _ = fmt.Fprint(h, route, " ", status)
	return h.Sum32()
}

func nameOf(hash uint32, nth int) string { return fmt.Sprintf("%08xn%d", hash, nth) }

func (r *Request) routeHash() uint32 {
	return hashOf(r.Route, strings.TrimPrefix(r.Response.StatusText(), "HTTP "))
}

func (r *Request) name() string { return nameOf(r.routeHash(), r.nth) }

// legacyNames returns the names that the requests of a recording have in version e1.
func legacyNames(requests []*Request) map[*Request]string {
	var exchanges []*traffic.Exchange
	for _, r := range requests {
		exchanges = append(exchanges, r.Exchange)
	}
	names, counts := map[*Request]string{}, map[uint32]int{}
	for i, route := range traffic.LegacyRoutes(exchanges) {
		hash := hashOf(route, strconv.Itoa(exchanges[i].Response.Status))
		counts[hash]++
		names[requests[i]] = nameOf(hash, counts[hash])
	}
	return names
}

// Token returns the token of a run with some requests.
func Token(kind Kind, requests []*Request, runToken string) string {
	token := "e2-" + kind.String()
	if kind == Fresh {
		token, requests = "e3-"+kind.String(), requests[:1]
	}
	for _, r := range requests {
		token += "-" + r.name()
	}
	return token + "." + runToken
}

// Replay is a parsed token.
type Replay struct {
	Kind Kind
	// Plan is that of the run.
	Plan  record.Plan
	names []string
	// isLegacy is set for version e1.
	isLegacy bool
}

// Copies returns how many requests run at once.
func (k Kind) Copies() int {
	if k == Twice || k == Pair || k == Fresh {
		return 2
	}
	return 1
}

// ParseToken is the inverse of Token.
func ParseToken(token string) (r Replay, err error) {
	m := tokenForm.FindStringSubmatch(token)
	if m != nil {
		r.Kind, r.names = Kind(slices.Index(kindNames, m[1]+m[2])), strings.Split(m[3][1:], "-")
	}
	if m == nil || (r.Kind == Pair) != (len(r.names) == 2) {
		return Replay{}, fmt.Errorf("the replay token %q names no recorded request: such a token begins with e1-, e2- or e3-", token)
	}
	r.isLegacy = strings.HasPrefix(token, "e1-")
	r.Plan, err = record.ParseToken(m[4], r.Kind.Copies())
	return r, err
}

// Find returns the token's experiment in a new recording.
func (r Replay) Find(requests []*Request) (Experiment, error) {
	tokenName := (*Request).name
	if r.isLegacy {
		names := legacyNames(requests)
		tokenName = func(r *Request) string { return names[r] }
	}
	var found []*Request
	for _, name := range r.names {
		i := slices.IndexFunc(requests, func(r *Request) bool { return tokenName(r) == name && r.Skipped() == "" })
		if i < 0 {
			return Experiment{}, errors.New("the request of the replay token wasn't recorded: the client or the service has changed. Explore it again")
		}
		found = append(found, requests[i])
	}
	return Experiment{Kind: r.Kind, Instances: [][]*Request{found}}, nil
}
