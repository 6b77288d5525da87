package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Exemption is a rule that accepts a difference. The report lists what it accepts as probably harmless.
// Each rule but takenForFailure has drops or applies. Both return the subject of the difference: see Exempted.
type Exemption struct {
	Name string
	// Reason says why such a difference is usually harmless, and when it isn't.
	Reason string

	// drops removes what the rule accepts from a comparison with one reference. Other rules may accept
	// the rest. If they don't, the rest is the finding.
	drops func(*comparison) (subject string, ok bool)
	// applies accepts the whole anomaly of a run that ends like no reference.
	applies func(*suspect) (subject string, ok bool)
}

// Exemptions returns the rules that accept a difference from the references, in the order in which they are
// tried. What varies without a fault is no difference: see package mask. A Doubt accepts nothing, and forbids a verdict.
func Exemptions() []Exemption {
	return []Exemption{
		{
			Name: "time of last use", drops: dropsLastUse,
			Reason: "A GET or many routes set this time from the clock, so the next request sets it again. It is a bug if the time grants something.",
		},
		{
			Name: "call after a failure", drops: dropsNotices,
			Reason: "Only a run with a failure makes this call, as it would send an alert. It is a bug if the call does a part of the work.",
		},
		{
			Name: "refund", drops: dropsRefunds,
			Reason: "After a failure, one call takes back another. It is a bug if the receiver doesn't undo the first call.",
		},
		{
			Name: "row of defaults", drops: dropsDefaults,
			Reason: "The missing row looks like one of defaults, and the program creates it where it finds none. It is a bug if the row grants something, or other code expects it.",
		},
		{
			Name: "result of another moment", drops: dropsOtherMoments,
			Reason: "The rows are those of a serial order, and a copy that has written shows them a little earlier or later. It is a bug if the caller acts on that result.",
		},
		{
			Name: "same write twice", drops: dropsRepeatedWrites,
			Reason: "The rows are those of a serial order, but both copies succeed, as when both delete a row. It is a bug if only one may succeed, as with a code for one use.",
		},
		{
			Name: "open transaction that has only read", applies: leavesReadOpen,
			Reason: "The transaction has no write to lose. It keeps its connection and delays schema changes, and it is a bug if the program never uses that connection again.",
		},
		{
			Name: "stale read", applies: needsLaggingNode,
			Reason: "One server never gives a stale read. If the program reads from replicas, --lag (the field Lag) makes this a finding.",
		},
		{
			Name: "commits in no fixed order", applies: failsAmongUnorderedCommits,
			Reason: "The program reports an error, and has made some of its usual writes, none of them twice. It is a bug if they belong together.",
		},
		{
			Name: "skipped row", applies: skipsRowOfFailedCopy,
			Reason: "A copy has skipped a row whose holder has then failed, so the row is left for later. It is a bug if rows must be taken in order.",
		},
		{
			Name: "busy lock", applies: givesWay,
			Reason: "A copy has found a lock taken, and has written nothing. It is a bug if its caller takes the work for done.",
		},
		{
			Name: "refusal in other words", applies: rewordsRefusal,
			Reason: "The request is refused as in the recording, and the rows are right. It is a bug if the client depends on the body.",
		},
		{
			Name: "lost session", applies: losesSession,
			Reason: "The request deletes the session of its own cookie, so its retry is refused. A new login repairs that.",
		},
		{
			Name: "log of a failed request", applies: keepsOnlyLogs,
			Reason: "The request has failed for good, and keeps only entries of a log, or refreshed times. It is a bug if they grant something.",
		},
		{
			Name: "part of a batch", applies: succeedsInPart,
			Reason: "The loser of a race reports which of its operations have succeeded, and keeps their writes. It is a bug if the operations belong together.",
		},
		{
			Name: "retry by the caller", applies: leavesRetryToCaller,
			Reason: "The program doesn't retry a conflict, and leaves that to its queue or its client. It is a bug if the caller gives up.",
		},
		{
			Name: "repeated request", applies: isRepeatedByExplore,
			Reason: "A failed request was sent again, and the attempts together differ from one request. Half-done work after one fault is a finding of its own. If clients retry, --retry (the field Retry) makes this a finding.",
		},
		takenForFailure,
	}
}

// takenForFailure applies before a run is compared: see learnedFailures.
var takenForFailure = Exemption{
	Name:   "response taken for a failure",
	Reason: "The request responds like this when all its statements fail, so it counts as an error. It is a bug if a client takes this response for a success.",
}

// Exempted is a difference that an Exemption has accepted.
type Exempted struct {
	Exemption Exemption
	// Subject is the statement, column, table, endpoint or form of response that tells it from other differences
	// of the same rule. It is "" if they all have one cause.
	Subject string
	// Verdict has the difference.
	Verdict Verdict
	// Route is that of the one request which the difference belongs to, or "" if it may belong to each.
	Route string
}

// Recording is what the recording of an API shows beyond a run of its requests.
type Recording struct {
	// ClientsRetry says that a failed request must be safe to repeat.
	ClientsRetry bool
	// Refreshed has the columns, as table.column, whose times a GET or many routes refresh.
	Refreshed []string
	// Logs has the tables to which most routes add.
	Logs []string
	// Senders returns the routes that send a statement with a shape.
	Senders func(shape uint32) []string
	// Cookies has the secret values of the requests' cookies, and Input has their queries and bodies.
	Cookies []string
	Input   string
}

// comparison is that of a run with one state of a reference. Its Verdict has no Kind.
type comparison struct {
	Verdict
	oracle    *Oracle
	run       *record.Run
	got, want mask.Outcome
	// extraSuccesses counts the copies that have succeeded only in the run.
	extraSuccesses int
	// exempted has what was dropped from got and want.
	exempted []Exempted
}

// compare compares a run with the first commits of a reference, and drops what the exemptions accept.
func (o *Oracle) compare(run, ref *record.Run, commits int) *comparison {
	c := &comparison{oracle: o, run: run, got: Outcome(run), want: expected(run, ref, commits), extraSuccesses: len(ExtraSuccesses(run, ref))}
	c.Verdict = Verdict{Reference: ref, Partial: commits < len(ref.Commits), Difference: o.Masks.Compare(c.got, c.want)}
	for _, e := range Exemptions() {
		if e.drops == nil || c.distance() == 0 {
			continue
		}
		if subject, ok := e.drops(c); ok {
			c.exempted = append(c.exempted, Exempted{Exemption: e, Subject: subject, Verdict: c.Verdict})
			c.Difference = o.Masks.Compare(c.got, c.want)
		}
	}
	return c
}

// distance is 0 if nothing differs.
func (c *comparison) distance() int {
	d := c.Difference
	return 2*len(d.Extra) + 2*len(d.Missing) + len(d.Results) + 1000*c.extraSuccesses
}

// suspect is a run with an anomaly.
type suspect struct {
	Verdict
	oracle *Oracle
	run    *record.Run
	// needed is set by a rule that lacks a reference.
	needed *record.Plan
}

// route returns that of the one request which has left a transaction open or has another result, or "".
func (s *suspect) route() string {
	switch d := s.Difference; {
	case s.Kind == report.OpenTransaction:
		return s.run.Copies[s.Statement.At.Copy-1].Route
	case len(d.Results) == 1 && !d.InRows():
		return s.run.Copies[d.Results[0]-1].Route
	default:
		return ""
	}
}

// differingTables returns the tables in which the run differs, as a subject.
func (s *suspect) differingTables() string {
	return strings.Join(slices.Sorted(slices.Values(Tables(Changes(s.Difference)))), ", ")
}

// exempt returns a verdict unchanged, or one without a Kind if an exemption accepts it.
func (o *Oracle) exempt(run *record.Run, v Verdict) (_ Verdict, needed *record.Plan) {
	s := &suspect{Verdict: v, oracle: o, run: run}
	for _, e := range Exemptions() {
		if e.applies == nil {
			continue
		}
		switch subject, ok := e.applies(s); {
		case s.needed != nil:
			return Verdict{}, s.needed
		case ok:
			return Verdict{Exempted: []Exempted{{Exemption: e, Subject: subject, Verdict: v, Route: s.route()}}}, nil
		}
	}
	return v, nil
}
