package record

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/internal/simsupport/serverversion"
)

// MaxCopies keeps the serial orders, each of which may be needed as a reference, at 720.
const MaxCopies = 6

// Plan says how one run goes. Copies are numbered from 1.
type Plan struct {
	// Serial names the copies that take part, in the order in which they begin unless Order differs.
	Serial []int
	// Order gives the copy of each of the first steps. After them a copy runs for as long as it can.
	Order  []int
	Faults []Fault
	// Halt gives, by a copy's number, after how many commits it is stopped; 0 means never.
	Halt [MaxCopies + 1]int
	// Together starts all copies, and holds the first statement of each, before any statement runs. That
	// matters if the copies share memory or a pool. Starting a copy is then a step of its own.
	Together bool
	// ClosesIdle closes the connections of a service once the requests have ended.
	ClosesIdle bool
	// KeepsFailing gives a Timeout to each statement that uses data after the first fault. No token has it.
	KeepsFailing bool
	// MayFail says that the run only tests whether a request suits the rows, so its failure is no outage.
	MayFail bool
	// Locate asks for Statement.Location, which takes time. It doesn't change the run.
	Locate bool
}

// Clean returns the plan in which n copies run one after the other.
func Clean(n int) Plan {
	var p Plan
	for c := range n {
		p.Serial = append(p.Serial, c+1)
	}
	return p
}

// With returns the plan with one more fault.
func (p Plan) With(f Fault) Plan {
	p.Faults = append(slices.Clip(p.Faults), f)
	return p
}

// IsSerial reports whether the copies run one after the other, without a fault.
func (p Plan) IsSerial() bool {
	return len(p.Faults) == 0 && len(p.Order) == 0 && !p.Together && !p.ClosesIdle
}

// String is equal for equal plans.
func (p Plan) String() string { return fmt.Sprint(p.Serial, p.Halt, p.Token()) }

// FaultKind is a way in which a statement fails.
type FaultKind uint8

// The kinds of fault.
const (
	NoFault FaultKind = iota
	Conflict
	CutBefore
	CutAfter
	CutWithin
	Lag
	// Timeout is the error 57014. The search doesn't plan it: it replaces a Conflict in a finding.
	Timeout
	// SchemaConflict is DSQL's 40001 with OC001.
	SchemaConflict
	// Unavailable is DSQL's XX000 in place of a statement, and UnavailableAfter in place of the response
	// to a commit that has succeeded.
	Unavailable
	UnavailableAfter
)

var faultNames = []string{"none", "40001", "before", "after", "within", "lag", "57014", "OC001", "XX000", "afterXX000"}

// String gives the kind's word in a token.
func (k FaultKind) String() string { return faultNames[k] }

// Ending is the way in which a cut ends the connection.
type Ending uint8

// The endings of CutBefore and CutAfter.
const (
	// Reset is a TCP reset, and the ending of all other faults.
	Reset Ending = iota
	// Close is an ordinary close.
	Close
	// Shutdown is the error 57P01, and then an ordinary close.
	Shutdown
	// Kill ends the whole copy. Only workers meet it.
	Kill
)

var endingNames = []string{"reset", "close", "57P01", "kill"}

// String gives the ending's word in a token.
func (e Ending) String() string { return endingNames[e] }

// Point names a statement so that another run finds it again: a text with a time in it would never
// come again, and a count over all statements shifts with pools and retries.
type Point struct {
	Copy int
	// Shape is ShapeOf its text, and Nth counts the copy's statements of that shape from 1.
	Shape uint32
	Nth   int
}

// Fault is a failure at a point.
type Fault struct {
	Kind   FaultKind
	At     Point
	Ending Ending
}

// The versions of a token. Version 2 adds endings and Together, version 3 Timeout, version 4 DSQL's faults,
// and version 5 ClosesIdle. A plan gets the lowest version that can express it. doc.go
// describes the format.
const (
	tokenV1 = "v1"
	tokenV2 = "v2"
	tokenV3 = "v3"
	tokenV4 = "v4"
	// tokenV6 can express every plan. Its run has rows in the order of insertion, and not in that of their keys.
	tokenV6 = "v6"
	// idleToken is the only token of version 5.
	idleToken = "v5.idle"
)

// version returns the lowest version of a token that can have the fault.
func (f Fault) version() string {
	switch {
	case f.Kind > Timeout:
		return tokenV4
	case f.Kind == Timeout:
		return tokenV3
	case f.Ending != Reset:
		return tokenV2
	default:
		return tokenV1
	}
}

// NeedsDSQL reports whether the plan has a fault that only DSQL gives.
func (p Plan) NeedsDSQL() bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.version() == tokenV4 })
}

// togetherPart stands for Plan.Together, directly after the version.
const togetherPart = "together"

// Token encodes Order and Faults in letters, digits, dots and hyphens.
func (p Plan) Token() string {
	if p.ClosesIdle {
		return idleToken
	}
	parts := []string{tokenV1}
	if p.Together {
		parts = []string{tokenV2, togetherPart}
	}
	if len(p.Order) > 0 {
		var order strings.Builder
		for _, turn := range Turns(p.Order) {
			fmt.Fprintf(&order, "%c%d", letter(turn[0]), len(turn))
		}
		parts = append(parts, order.String())
	}
	for _, f := range p.Faults {
		part := fmt.Sprintf("%c-%v-%08x-%d", letter(f.At.Copy), f.Kind, f.At.Shape, f.At.Nth)
		if f.Ending != Reset {
			part += "-" + f.Ending.String()
		}
		parts[0] = max(parts[0], f.version())
		parts = append(parts, part)
	}
	return strings.Join(parts, ".")
}

// WithInsertionOrder returns a result of Plan.Token as a token of version 6.
func WithInsertionOrder(token string) string { return tokenV6 + token[len(tokenV6):] }

// HasInsertionOrder reports whether a token, which may name an experiment first, is of version 6.
func HasInsertionOrder(token string) bool { return slices.Contains(strings.Split(token, "."), tokenV6) }

// serverVersionPart ends a token that was made on another version of PostgreSQL than 15.
var serverVersionPart = regexp.MustCompile(`\.pg([1-9]\d)$`)

// WithServerVersion returns a token that names the simulated version of PostgreSQL, which is 0 for none.
func WithServerVersion(token string, version int) string {
	if version == 0 || version == serverversion.Unrecorded {
		return token
	}
	return fmt.Sprintf("%s.pg%d", token, version)
}

// ServerVersionOf returns the version of PostgreSQL on which a token was made. The token may name an experiment first.
func ServerVersionOf(token string) int {
	m := serverVersionPart.FindStringSubmatch(token)
	if m == nil {
		return serverversion.Unrecorded
	}
	version, _ := strconv.Atoi(m[1]) // the pattern has only digits
	return version
}

func letter(number int) byte { return byte('a' + number - 1) }

// Turns splits an order where it goes from one copy to another.
func Turns(order []int) (turns [][]int) {
	for from, i := 0, 1; i <= len(order); i++ {
		if i == len(order) || order[i] != order[from] {
			turns, from = append(turns, order[from:i:i]), i
		}
	}
	return turns
}

var (
	orderPart = regexp.MustCompile(`^([a-z][1-9]\d{0,4})+$`)
	turnPart  = regexp.MustCompile(`([a-z])(\d+)`)
	faultPart = regexp.MustCompile(`^([a-z])-(40001|57014|OC001|XX000|afterXX000|before|after|within|lag)-([0-9a-f]{8})-([1-9]\d{0,6})(?:-(close|57P01|kill))?$`)
)

// ParseToken returns the plan of a token, for a number of copies.
func ParseToken(token string, copies int) (Plan, error) {
	ofPlan := serverVersionPart.ReplaceAllString(token, "")
	parts, p, highest := strings.Split(ofPlan, "."), Clean(copies), 0
	if ofPlan == idleToken || ofPlan == WithInsertionOrder(idleToken) {
		p.ClosesIdle = true
		return p, nil
	}
	if !slices.Contains([]string{tokenV1, tokenV2, tokenV3, tokenV4, tokenV6}, parts[0]) {
		return Plan{}, fmt.Errorf("the replay token %q doesn't begin with %s, %s, %s, %s or %s", token, tokenV1, tokenV2, tokenV3, tokenV4, tokenV6)
	}
	number := func(letter string) int {
		highest = max(highest, int(letter[0]-'a')+1)
		return int(letter[0]-'a') + 1
	}
	rest := parts[1:]
	if parts[0] >= tokenV2 && len(rest) > 0 && rest[0] == togetherPart {
		p.Together, rest = true, rest[1:]
	}
	for i, part := range rest {
		// The patterns leave no number that can't be parsed.
		if m := faultPart.FindStringSubmatch(part); m != nil && (m[5] == "" || m[2] == "before" || m[2] == "after") {
			shape, _ := strconv.ParseUint(m[3], 16, 32)
			nth, _ := strconv.Atoi(m[4])
			ending := Ending(max(0, slices.Index(endingNames, m[5])))
			f := Fault{FaultKind(slices.Index(faultNames, m[2])), Point{number(m[1]), uint32(shape), nth}, ending}
			if f.version() <= parts[0] {
				p = p.With(f)
				continue
			}
		}
		if i > 0 || !orderPart.MatchString(part) {
			return Plan{}, fmt.Errorf("the replay token %q has the part %q, which is no order and no fault", token, part)
		}
		for _, m := range turnPart.FindAllStringSubmatch(part, -1) {
			steps, _ := strconv.Atoi(m[2])
			p.Order = append(p.Order, slices.Repeat([]int{number(m[1])}, steps)...)
		}
	}
	if highest > copies {
		return Plan{}, fmt.Errorf("the replay token %q needs %d copies, not %d", token, highest, copies)
	}
	return p, nil
}
