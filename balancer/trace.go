package balancer

// Rule is the reason why a picker chose a candidate. The zero value is RuleNone.
type Rule uint8

const (
	// RuleNone means that no candidate was available.
	RuleNone Rule = iota
	// RuleOnly means that no other candidate was available.
	RuleOnly
	// RuleCheaper means that the picker compared two random candidates, and chose the candidate
	// with the lower latency × (operations in flight + 1).
	RuleCheaper
	// RuleFewer means that the picker compared two random candidates with similar latency, and
	// chose the candidate with fewer operations in flight.
	RuleFewer
	// RuleDrawn means that the picker compared two random candidates, found their costs equal, and
	// chose the first.
	RuleDrawn
	// RuleSlowStart means that the picker drew two random candidates, and skipped one of them
	// because it has just recovered and gets only a part of its work.
	RuleSlowStart
	// RuleExplore means that the picker chose a much slower node (a latency outlier; see [P2C]) in
	// order to measure its latency again.
	RuleExplore
	// RuleFastest means that the picker first drew a much slower node (a latency outlier; see
	// [P2C]), and chose the fastest candidate instead.
	RuleFastest
	// RuleTurn chose the next candidate in round-robin order.
	RuleTurn
	// RuleLeast chose the candidate with the fewest operations in flight.
	RuleLeast
	// RuleShare chose the next candidate in weighted order.
	RuleShare
	// RuleRandom chose a random candidate.
	RuleRandom
	// RuleKey chose the available candidate that ranks first for the key.
	RuleKey
	// RuleNextForKey skipped candidates that rank higher for the key but are
	// overloaded, latency outliers, recently failed or in slow start.
	RuleNextForKey
	// RuleCustom means that the program's own picker chose the candidate.
	RuleCustom
)

// String describes the rule in a few words, for use in a message.
func (r Rule) String() string {
	return enumName(r,
		"no node was available",
		"the only eligible node",
		"the better of two random nodes by latency and load",
		"the less busy of two random nodes with similar latency",
		"the first of two random nodes with similar latency and equal load",
		"chosen because the other of two random nodes is in slow start",
		"a slow node, chosen to measure its latency again",
		"the fastest node, chosen in place of a much slower random node",
		"the next node in round-robin order",
		"the node with the fewest operations in flight",
		"the next node in weighted order",
		"chosen at random",
		"the preferred node for the key",
		"a fallback for the key, whose preferred node is overloaded, failing, slow or in slow start",
		"chosen by the program's picker",
	)
}

// Other says in a few words why a picker that decided by rule r didn't choose another candidate.
// Pass true for compared if that other candidate is in [Trace.Drawn].
func (r Rule) Other(compared bool) string {
	switch {
	case r == RuleTurn || r == RuleShare:
		return "not next in order"
	case r == RuleCustom:
		return "not chosen by the picker"
	case r == RuleLeast:
		return "at least as busy as the chosen node, or failing, slow or in slow start"
	case r == RuleKey:
		return "ranked lower for the key"
	case r == RuleNextForKey:
		return "ranked lower for the key, or overloaded, failing, slow or in slow start"
	case compared:
		return "compared with the chosen node"
	default:
		return "not in the random sample"
	}
}

// among returns the rule to record when n candidates were available: RuleNone, RuleOnly or r.
func (r Rule) among(n int) Rule {
	switch n {
	case 0:
		return RuleNone
	case 1:
		return RuleOnly
	}
	return r
}

// Reach says which zones a picker considered. The zero value is ReachAll.
type Reach uint8

const (
	// ReachAll means that the picker ignored zones.
	ReachAll Reach = iota
	// ReachOwn means that the picker considered only the client's zone.
	ReachOwn
	// ReachSpilled means that the picker considered all zones, because no node in the client's zone
	// could take the operation; see [Zone].
	ReachSpilled
)

// String returns a phrase to append to the result of [Rule.String]. It is empty for ReachAll.
func (r Reach) String() string {
	return enumName(r, "", ", in the client's zone", ", among all zones because the client's zone has no spare capacity")
}

// Drawn describes one of the two candidates that a picker compared. Its latency and load are those
// at the time of the choice. They are zero if the picker decided without reading them.
type Drawn struct {
	// Index is the candidate's index in the View.
	Index int
	// LatencyMicros is the latency that the picker used.
	LatencyMicros float64
	// InFlight is the number of operations in flight.
	InFlight int64
}

// Trace records the reason for the last choice. The zero value is ready for use.
type Trace struct {
	// Rule is the rule that decided.
	Rule Rule
	// Reach says which zones were considered.
	Reach Reach
	// Compared is true if the picker compared two candidates. Only then is Drawn valid.
	Compared bool
	// Drawn holds the two candidates that were compared, in the order of drawing.
	Drawn [2]Drawn
	// Custom is the name of the program's own picker, or empty if no such picker was called. If
	// Custom is set and Rule isn't RuleCustom, that picker returned no available candidate, and
	// [P2C] chose instead.
	Custom string
}

// String describes the choice, for use in a message.
func (t *Trace) String() string {
	s := t.Rule.String() + t.Reach.String()
	switch {
	case t.Custom == "":
		return s
	case t.Rule == RuleCustom:
		return s + " " + t.Custom
	default:
		return s + ", because the program's picker " + t.Custom + " chose no available node"
	}
}

// record starts the trace of a choice. Like the methods below, it does nothing if t is nil.
func (t *Trace) record(rule Rule) {
	if t != nil {
		t.Rule, t.Reach, t.Compared, t.Custom = rule, ReachAll, false, ""
	}
}

// recordPair starts the trace of a choice between two candidates.
func (t *Trace) recordPair(rule Rule, a, b Drawn) {
	if t != nil {
		t.Rule, t.Reach, t.Compared, t.Drawn, t.Custom = rule, ReachAll, true, [2]Drawn{a, b}, ""
	}
}

func (t *Trace) setReach(r Reach) {
	if t != nil {
		t.Reach = r
	}
}

func (t *Trace) setRule(rule Rule) {
	if t != nil {
		t.Rule = rule
	}
}
