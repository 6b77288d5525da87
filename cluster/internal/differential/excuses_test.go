package differential_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// excuse is a reason for which an oracle accepts a result that breaks its rule. It stands for a limit
// that the manual states, and covers only the symptom which that limit explains.
type excuse int

const (
	// The excuses of TestDifferential.
	forbiddenNode excuse = iota
	failingLogins
	slowLogin
	loginBetweenTrials
	untestedConn
	otherPartOfBurst
	writesHoldHandles
	handlesFillServer
	writeOnMovedPooler
	readOnMovedPooler
	loginBackoff
	slowIdentity
	replacedPoolers

	// The excuses of TestDifferentialLoad.
	waitForSlot
	idleHandlesKeepSlots
	noExpiryYet
	noHandleLasts
	handleKeepsConn
	wrapperSetupTime
	handleReplacesPool
	heldHandlesLookIdle

	// The excuses that only the tests at a distance need.
	fenceExamination
	proxyChecks
	burstTakesTurns
	newConnChecks
	nearNodesShare
	poolerRotation
	poolWakes
	shortLifetime
	surplusWasClosed

	// The excuses of TestDifferentialCallers.
	callOnUntestedConn
	lossReportedLate
	handleForWaiter
	settingWasReset

	// The excuses of TestDifferentialApps.
	sessionOnLeavingNode
	writeOnUntestedConn
	handleReportsLoss
	commitOnFailedNode
	firstUnrepeatedConflict
	locksOnFailingNode
	usedConnStays
	connOnFormerWriter
	connMovesToWriter
	readingConnMoves
	readLeavesLockNode
	wrappedConnMoves
	handleKeepsState
	listenerReconnects
	notifiedFormerWriter
	triggerOnOtherNode

	// The excuses of TestInstancesAgree.
	partialPartition
	unidentifiedWriter
	unidentifiedHostBlocks
	missedOutage
	sleptThroughReturn
	unrecognisedCopies

	excuseCount
)

const (
	comparisonLimits  = "reference/guarantees.md#limits-of-the-comparison-with-pgx"
	comparisonDetails = "internals/routing.md#the-comparison-with-pgx"
	oneWriterLimits   = "guides/choosing-nodes.md#work-that-stays-on-one-writer"
	agreementLimits   = "guides/choosing-nodes.md#when-the-writes-move"
	returnLimits      = "guides/choosing-nodes.md#a-writer-that-returns"
)

// excuses is the table of all excuses.
var excuses = [excuseCount]struct {
	situation string
	// limit is the page below docs, and the anchor of the section that states the limit.
	limit string
	// uses is how often the first seeds of its test have used the excuse, as a search with -v logs it. One
	// use is one round of operations, one phase of load, one seed of callers, one app or one service.
	uses, seeds int
}{
	forbiddenNode:      {"pgx has used a standby or an old primary", "guides/choosing-nodes.md#what-forbids-a-node", 15, 500},
	failingLogins:      {"logins fail, and only pgx has a connection", comparisonLimits, 3, 500},
	slowLogin:          {"logins are slow, and only pgx has a connection", comparisonLimits, 1, 500},
	loginBetweenTrials: {"a slow login at a node that is down ends between two trials", comparisonDetails, 0, 500},
	untestedConn:       {"a write or a transaction gets a connection that was just closed", comparisonDetails, 4, 500},
	otherPartOfBurst:   {"the two pools complete different parts of a burst", comparisonDetails, 0, 500},
	writesHoldHandles:  {"writes that wait for a writer hold all handles", comparisonLimits, 0, 500},
	handlesFillServer:  {"idle handles without IsValid hold all connections of a full server", comparisonLimits, 0, 500},
	writeOnMovedPooler: {"a pooler whose target has moved sends a write to a standby", comparisonLimits, 0, 500},
	readOnMovedPooler:  {"a pooler whose target has moved sends a read to a standby", "guides/choosing-nodes.md#where-reads-go", 3, 500},
	loginBackoff:       {"the driver pauses after SQLSTATE 53400", comparisonDetails, 5, 500},
	slowIdentity:       {"a new or waking pool waits for a slow node's identity", comparisonDetails, 1, 500},
	replacedPoolers:    {"a probe must show that a replaced cluster's poolers have no servers", comparisonDetails, 1, 500},

	waitForSlot:          {"work waits for one of the 16 slots", "guides/pools.md#sizing-pools", 47, 40},
	idleHandlesKeepSlots: {"idle handles without IsValid keep their connections", comparisonDetails, 0, 40},
	noExpiryYet:          {"no expiry has shown the lifetime yet", "internals/adr/0001-virtual-sessions.md#age", 11, 40},
	noHandleLasts:        {"no handle lasts long enough to show the lifetime", "guides/pools.md#the-age-of-connections", 4, 40},
	handleKeepsConn:      {"a handle that sees no checkout keeps its connection", "internals/adr/0001-virtual-sessions.md#age", 4, 40},
	wrapperSetupTime:     {"the time of a wrapper's settings doesn't count as age", "internals/adr/0001-virtual-sessions.md#age", 2, 40},
	handleReplacesPool:   {"a new handle that sees no checkout replaces the pool", "internals/adr/0001-virtual-sessions.md#age", 0, 40},
	heldHandlesLookIdle:  {"held handles without ResetSession take the idle places", "internals/adr/0001-virtual-sessions.md#age", 0, 40},

	fenceExamination: {"a call waits until the fence table has been examined", comparisonDetails, 0, 500},
	proxyChecks:      {"a call waits for the checks of a pooler or a proxy", comparisonDetails, 0, 500},
	burstTakesTurns:  {"a burst takes turns on few connections, because no more are admitted", comparisonDetails, 0, 500},
	poolerRotation:   {"the driver closes a pooler's session every 2 s, and logs in again", "internals/routing.md#refused-and-slow-logins", 0, 500},
	newConnChecks:    {"operations wait for a handle, and each needs the checks of a new connection", comparisonDetails, 0, 500},
	poolWakes:        {"the last handle has expired, and the next call waits as a first call does", "internals/routing.md#unused-pools", 0, 500},
	shortLifetime:    {"connections last for less than 40 round trips, so logins and checks set the pace", "guides/deploying.md#distant-nodes-and-slow-links", 0, 500},
	surplusWasClosed: {"the connections beyond 16 have closed during a pause", "guides/pools.md#sizing-pools", 0, 500},
	nearNodesShare:   {"nodes at similar distances share the work", "guides/choosing-nodes.md#near-nodes-first", 0, 500},

	callOnUntestedConn: {"a caller gets a connection that was just closed", comparisonDetails, 39, 300},
	lossReportedLate:   {"a handle that sees no checkout reports a loss to its next caller", "internals/sessions.md#wrappers", 24, 300},
	handleForWaiter:    {"database/sql opens a handle without the waiting caller's context", "guides/wrappers.md#settings", 1, 300},
	settingWasReset:    {"a setting that a wrapper makes before a call ends with its checkout", "guides/wrappers.md#writing-a-wrapper", 7, 300},

	sessionOnLeavingNode:    {"a node leaves during work that can't be repeated", "reference/guarantees.md#writes", 129, 1000},
	writeOnUntestedConn:     {"an autocommit write gets a connection that was just closed", comparisonDetails, 3, 1000},
	handleReportsLoss:       {"a handle that sees no checkout has lost its connection to the leaving node", "internals/sessions.md#wrappers", 23, 1000},
	commitOnFailedNode:      {"a write conflicts with an undecided commit of a node that is down", "internals/routing.md#gathering", 5, 1000},
	firstUnrepeatedConflict: {"a write with a large result conflicts before the writes have gathered", oneWriterLimits, 40, 1000},
	locksOnFailingNode:      {"a transaction has left a failing lock node, and then needs a lock", oneWriterLimits, 0, 1000},
	usedConnStays:           {"a used sql.Conn stays on its node where the lock node is a preference", oneWriterLimits, 131, 1000},
	connOnFormerWriter:      {"a used sql.Conn stays on the former writer", "reference/guarantees.md#sessions", 5, 1000},
	connMovesToWriter:       {"a sql.Conn without state moves to the lock node or the one writer", "reference/guarantees.md#sessions", 45, 1000},
	readingConnMoves:        {"a sql.Conn that has only read replaces its dead connection", "reference/guarantees.md#sessions", 0, 1000},
	readLeavesLockNode:      {"a read on multimaster takes any node while the lock node is down", "guides/deploying.md#reads-on-other-nodes", 2, 1000},
	wrappedConnMoves:        {"a sql.Conn without state moves behind a wrapper without IsValid", "internals/sessions.md#wrappers", 17, 1000},
	handleKeepsState:        {"session state ties a handle that sees no checkout to its node", "internals/sessions.md#wrappers", 23, 1000},
	listenerReconnects:      {"a notification is sent while the listener reconnects", "guides/migrating.md#listen", 27, 1000},
	notifiedFormerWriter:    {"a notification goes to the former lock node", "guides/migrating.md#listen", 0, 1000},
	triggerOnOtherNode:      {"a trigger notifies on another node, and the listener has warned", "guides/migrating.md#listen", 15, 1000},

	partialPartition:       {"only some instances lose the writer, for longer than failover_delay", agreementLimits, 46, 500},
	unidentifiedWriter:     {"the writer refuses a new instance, which lists another writer before it or has no delay", agreementLimits, 7, 500},
	unidentifiedHostBlocks: {"a host refuses a new instance, which lists it before the writer", agreementLimits, 3, 500},
	missedOutage:           {"an instance that hasn't given the writer up uses it before the others go back", returnLimits, 79, 500},
	sleptThroughReturn:     {"a pool has slept through the writer's return, and wakes while it is silent again", agreementLimits, 2, 500},
	unrecognisedCopies:     {"only one of the copies has answered a new instance", agreementLimits, 22, 500},
}

// sample is how often the first seeds of a test have used each excuse.
type sample struct {
	seeds int
	uses  excuseUses
}

// The tests at a distance use the same excuses at other rates than the table's.
var (
	distantFaultsSample = sample{200, excuseUses{
		forbiddenNode: 6, failingLogins: 4, slowLogin: 1, loginBetweenTrials: 1, untestedConn: 1, otherPartOfBurst: 1, handlesFillServer: 1,
		loginBackoff: 4, slowIdentity: 3, fenceExamination: 30, proxyChecks: 26, burstTakesTurns: 7, newConnChecks: 1,
	}}
	distantLoadSample = sample{300, excuseUses{
		fenceExamination: 44, proxyChecks: 3, nearNodesShare: 3, poolerRotation: 10, poolWakes: 5, shortLifetime: 9, surplusWasClosed: 1,
	}}
	distantCallersSample = sample{150, excuseUses{callOnUntestedConn: 12, lossReportedLate: 10, handleForWaiter: 1, settingWasReset: 4}}
)

func (e excuse) String() string { return excuses[e].situation }

// expectedUses scales the measured uses to a number of seeds. The measurement is a sample, so it first
// adds two standard deviations to the count, and takes at least 3. The zero sample stands for the table.
func (s sample) expectedUses(e excuse, seeds int) float64 {
	if s.seeds == 0 {
		s.seeds, s.uses[e] = excuses[e].seeds, excuses[e].uses
	}
	measured := float64(s.uses[e])
	return max(3, measured+2*math.Sqrt(measured)) * float64(seeds) / float64(s.seeds)
}

// ceiling returns how often a number of seeds may use the excuse. Uses come in clusters, so the margin is
// a quarter, four standard deviations of independent uses, and two more for very few seeds.
func (s sample) ceiling(e excuse, seeds int) int {
	expected := s.expectedUses(e, seeds)
	return int(1.25*expected+4*math.Sqrt(expected)) + 2
}

// excuseSet has the excuses that one round, one phase, one seed of callers or one app has needed.
type excuseSet [excuseCount]bool

// allowance is how far an excuse raises a bound while it applies.
type allowance[T int | time.Duration] struct {
	excuse  excuse
	applies bool
	extra   T
}

// withinBound reports whether a value is at most a bound plus the allowances. It adds to needed the first
// allowance that is enough alone, or else all that apply.
func withinBound[T int | time.Duration](needed *excuseSet, value, bound T, allowances ...allowance[T]) bool {
	if value <= bound {
		return true
	}
	all, raised := *needed, bound
	for _, a := range allowances {
		switch {
		case !a.applies || a.extra <= 0:
		case value <= bound+a.extra:
			needed[a.excuse] = true
			return true
		default:
			all[a.excuse] = true
			raised += a.extra
		}
	}
	if value <= raised {
		*needed = all
	}
	return value <= raised
}

// excuseUses counts the uses of each excuse.
type excuseUses [excuseCount]int

func (u *excuseUses) add(needed ...excuseSet) {
	for _, set := range needed {
		for e := range excuseCount {
			if set[e] {
				u[e]++
			}
		}
	}
}

// aboveCeiling describes each excuse that a number of seeds has used too often.
func (u *excuseUses) aboveCeiling(measured sample, seeds int) (lines []string) {
	for e := range excuseCount {
		if u[e] > measured.ceiling(e, seeds) {
			lines = append(lines, fmt.Sprintf("%d seeds have used an excuse %d times, and at most %d are allowed: %v (docs/%s)",
				seeds, u[e], measured.ceiling(e, seeds), e, excuses[e].limit))
		}
	}
	return lines
}

// check logs the counts of a search, and fails above a ceiling. A replayed seed has no ceiling: it may
// have been chosen for its many uses.
func (u *excuseUses) check(t *testing.T, measured sample, seeds int) {
	t.Helper()
	for e := range excuseCount {
		if u[e] > 0 {
			t.Logf("%5d uses, ceiling %5d: %v", u[e], measured.ceiling(e, seeds), e)
		}
	}
	if *seedFlag != 0 {
		return
	}
	for _, line := range u.aboveCeiling(measured, seeds) {
		t.Error(line)
	}
}

func TestEachExcuseHasALimitInTheManual(t *testing.T) {
	heading, punctuation := regexp.MustCompile(`(?m)^#+ (.*)$`), regexp.MustCompile(`[^\w -]`)
	for e := range excuseCount {
		page, anchor, _ := strings.Cut(excuses[e].limit, "#")
		text, err := os.ReadFile(filepath.Join("../../../docs", page))
		require.NoError(t, err, "excuse %d: %v", int(e), e)
		found := slices.ContainsFunc(heading.FindAllStringSubmatch(string(text), -1), func(match []string) bool {
			return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-") == anchor
		})
		require.True(t, found, "docs/%s doesn't exist, but is the limit for: %v", excuses[e].limit, e)
	}
}

func TestCeilingGrowsWithTheSeeds(t *testing.T) {
	require.Equal(t, 15, excuses[forbiddenNode].uses, "the figures below are for this count in 500 seeds")
	for seeds, ceiling := range map[int]int{1: 2, 40: 9, 500: 49, 5000: 346} {
		uses := excuseUses{forbiddenNode: ceiling}
		require.Empty(t, uses.aboveCeiling(sample{}, seeds), "%d seeds", seeds)
		uses.add(excuseSet{forbiddenNode: true})
		require.Len(t, uses.aboveCeiling(sample{}, seeds), 1, "%d seeds", seeds)
	}
}

func TestOnlyNeededAllowancesCount(t *testing.T) {
	for value, want := range map[int]excuseSet{
		10: {},
		11: {slowLogin: true},
		12: {slowIdentity: true},
		13: {slowLogin: true, slowIdentity: true},
		14: {},
	} {
		var needed excuseSet
		within := withinBound(&needed, value, 10,
			allowance[int]{loginBackoff, false, 9}, allowance[int]{slowLogin, true, 1}, allowance[int]{slowIdentity, true, 2})
		require.Equal(t, value <= 13, within, value)
		require.Equal(t, want, needed, value)
	}
}
