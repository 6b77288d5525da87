package differential_test

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// excuse is a reason for which an oracle accepts a result that breaks its rule. It stands for a limit
// that a comment or the manual states, and covers only the symptom which that limit explains.
type excuse int

const (
	// The excuses of TestDifferential.
	forbiddenNode excuse = iota
	failingLogins
	slowLogin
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
	noExpiryYet
	noHandleLasts
	handleKeepsConn
	wrapperSetupTime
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
	endedHandlesForWaiter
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
	readLeavesOneWriter
	wrappedConnMoves
	handleKeepsState
	listenerReconnects
	triggerOnOtherNode

	// The excuses of TestInstancesAgree.
	partialPartition
	unidentifiedWriter
	unidentifiedHostBlocks
	missedOutage
	sleptThroughReturn
	unrecognisedCopies

	// The excuses that only TestDifferentialQuiet needs.
	sessionTooOldForHandle
	oneWriterRefusesRead
	busyPrimarySeemsDown
	readLeavesBusyPrimary

	excuseCount
)

// excuses is the table of all excuses.
var excuses = [excuseCount]struct {
	situation string
	// uses is how often the first seeds of its test have used the excuse, as a search with -v logs it. One
	// use is one round of operations, one phase of load, one seed of callers, one app or one service.
	uses, seeds int
	// limit is quotes the sentence that states the limit, in a comment of the client or on a page of the
	// manual. TestEachExcuseQuotesALimit logs the file.
	limit string
}{
	forbiddenNode: {
		"pgx has used a standby or an old primary", 15, 500,
		"A forbidden node, such as an old primary, doesn't get the work, even if no other node is left.",
	},
	failingLogins: {
		"logins fail, and only pgx has a connection", 3, 500,
		"Logins fail or are slow, and the pool has no open connection where pgx's pool would have one.",
	},
	slowLogin: {
		"logins are slow, and only pgx has a connection", 1, 500,
		"Logins fail or are slow, and the pool has no open connection where pgx's pool would have one.",
	},
	untestedConn: {
		"a write or a transaction gets a connection that was just closed", 4, 500,
		"Such work can also fail on a connection that the server has just closed, because a connection that was used within the last second gets no ping.",
	},
	otherPartOfBurst: {
		"the two pools complete different parts of a burst", 0, 500,
		"If a server admits only a part of a burst, this pool and pgx's may complete different parts.",
	},
	writesHoldHandles: {
		"writes that wait for a writer hold all handles", 0, 500,
		"A write then waits and keeps its handle, where pgx fails with 25006. With `SetMaxOpenConns`, such writes can delay reads.",
	},
	handlesFillServer: {
		"idle handles without IsValid hold all connections of a full server", 0, 500,
		"On a full server, other handles wait while idle ones hold its connections.",
	},
	writeOnMovedPooler: {
		"a pooler whose target has moved sends a write to a standby", 0, 500,
		"A pooler whose target has moved to a standby may send a read there, until the next probe or while it has sessions on both servers. A write can then fail with 25006",
	},
	readOnMovedPooler: {
		"a pooler whose target has moved sends a read to a standby", 3, 500,
		"A pooler whose target has moved to a standby may send a read there, until the next probe or while it has sessions on both servers.",
	},
	loginBackoff: {
		"the driver pauses after SQLSTATE 53400", 5, 500,
		"A server that limits the rate of logins (53400) costs up to 0.5 s each time.",
	},
	slowIdentity: {
		"a new or waking pool waits for a slow node's identity", 1, 500,
		"the identity of a slow node at startup, or when an unused pool wakes, for up to 0.75 s",
	},
	replacedPoolers: {
		"a probe must show that a replaced cluster's poolers have no servers", 1, 500,
		"Poolers of a cluster that was replaced cost one more probe interval.",
	},

	waitForSlot: {
		"work waits for one of the 16 slots", 47, 40,
		"Work waits for a free slot on a node. Each node starts with 16 slots",
	},
	noExpiryYet: {
		"no expiry has shown the lifetime yet", 11, 40,
		"A lifetime below 2 s applies only after the driver has seen a handle expire.",
	},
	noHandleLasts: {
		"no handle lasts long enough to show the lifetime", 4, 40,
		"If `SetMaxIdleConns` is 0, each connection is replaced every 2 s, whatever the lifetime is.",
	},
	handleKeepsConn: {
		"a handle that sees no checkout keeps its connection", 4, 40,
		"A handle keeps its server connection, which can then outlive `SetConnMaxLifetime` by the handle's own lifetime.",
	},
	wrapperSetupTime: {
		"the time of a wrapper's settings doesn't count as age", 2, 40,
		"So up to leastMinAge of the time that a wrapper's settings take doesn't count as the connection's age.",
	},
	heldHandlesLookIdle: {
		"held handles without ResetSession take the idle places", 0, 40,
		"If only `ResetSession` is missing, and the program holds as many connections as `SetMaxIdleConns` allows, the other connections may be replaced every 0.1 s.",
	},

	fenceExamination: {
		"a call waits until the fence table has been examined", 0, 500,
		"Its examination for commit_fence=table takes up to 14 round trips.",
	},
	proxyChecks: {
		"a call waits for the checks of a pooler or a proxy", 0, 500,
		"The checks of a new or changed server behind a pooler or a proxy take up to 6 round trips.",
	},
	burstTakesTurns: {
		"a burst takes turns on few connections, because no more are admitted", 0, 500,
		"If a server admits no further connection, a burst takes turns on the open ones.",
	},
	poolerRotation: {
		"the driver closes a pooler's session every 2 s, and logs in again", 0, 500,
		"So the pool rotates its sessions: it closes one now and then to let other programs in.",
	},
	newConnChecks: {
		"operations wait for a handle, and each needs the checks of a new connection", 0, 500,
		"The check of each new connection takes 1 round trip, or 2 behind a pooler.",
	},
	poolWakes: {
		"the last handle has expired, and the next call waits as a first call does", 0, 500,
		"The next operation waits until the nodes have reported their identity and role again.",
	},
	shortLifetime: {
		"connections last for less than 40 round trips, so logins and checks set the pace", 0, 500,
		"If connections last for less than 40 round trips, logins and the driver's checks slow the calls down.",
	},
	surplusWasClosed: {
		"the connections beyond 16 have closed during a pause", 0, 500,
		"A connection beyond the first 16 closes after 30 s without use, and its slot goes with it.",
	},
	nearNodesShare: {
		"nodes at similar distances share the work", 0, 500,
		"Nodes at similar distances share the work although one is nearer.",
	},

	callOnUntestedConn: {
		"a caller gets a connection that was just closed", 39, 300,
		"Such work can also fail on a connection that the server has just closed, because a connection that was used within the last second gets no ping.",
	},
	lossReportedLate: {
		"a handle that sees no checkout reports a loss to its next caller", 24, 300,
		"After a handle has lost its connection, its next caller may get the error, even on a new `sql.Conn`.",
	},
	handleForWaiter: {
		"database/sql opens a handle without the waiting caller's context", 1, 300,
		"`Connect` then doesn't get that caller's context, and `ResetSession` isn't called.",
	},
	endedHandlesForWaiter: {
		"a waiting caller gets three ended handles in a row", 0, 300,
		"If the wrapper changes its settings before a statement, a call that waits at `SetMaxOpenConns` can fail with `driver: bad connection`.",
	},
	settingWasReset: {
		"a setting that a wrapper makes before a call ends with its checkout", 7, 300,
		"A setting that a wrapper makes before a statement is reset after the checkout, possibly to the value of an earlier tenant.",
	},

	sessionOnLeavingNode: {
		"a node leaves during work that can't be repeated", 129, 1000,
		"Work that the driver can't repeat fails if its node does: a plain transaction after its first statement, a used `sql.Conn`, a read after its first row, and a write whose outcome is unknown.",
	},
	writeOnUntestedConn: {
		"an autocommit write gets a connection that was just closed", 3, 1000,
		"Such work can also fail on a connection that the server has just closed, because a connection that was used within the last second gets no ping.",
	},
	handleReportsLoss: {
		"a handle that sees no checkout has lost its connection to the leaving node", 23, 1000,
		"After a handle has lost its connection, its next caller may get the error, even on a new `sql.Conn`.",
	},
	commitOnFailedNode: {
		"a write conflicts with an undecided commit of a node that is down", 5, 1000,
		"They don't wait for writes that name their node, for writes with a key that are allowed elsewhere, or for a node that is down.",
	},
	firstUnrepeatedConflict: {
		"a write with a large result conflicts before the writes have gathered", 40, 1000,
		"The first one that meets a conflict fails, and so may those that run beside it.",
	},
	locksOnFailingNode: {
		"a transaction has left the failing one writer, and then needs a lock", 0, 1000,
		"A transaction that has left it fails with 40001 at its first lock.",
	},
	usedConnStays: {
		"a used sql.Conn stays on its node where the one writer is a preference", 131, 1000,
		"a sql.Conn that has run a statement stays on its node",
	},
	connOnFormerWriter: {
		"a used sql.Conn stays on the former writer", 5, 1000,
		"Otherwise a `sql.Conn` that has written stays, also on a former one writer.",
	},
	connMovesToWriter: {
		"a sql.Conn without state moves to the one writer", 45, 1000,
		"The exception is a `sql.Conn` that has neither session state nor an open transaction.",
	},
	readLeavesOneWriter: {
		"a read on multimaster takes any node while the one writer is down", 2, 1000,
		"By default a read leaves the one writer only while that node is down or not yet known, or is full and has released no connection for a second.",
	},
	wrappedConnMoves: {
		"a sql.Conn without state moves behind a wrapper without IsValid", 17, 1000,
		"A `sql.Conn` that has no visible session state and has called none of your functions may get another server connection between two statements.",
	},
	handleKeepsState: {
		"session state ties a handle that sees no checkout to its node", 23, 1000,
		"After a setting or a session lock, a handle stays on its node even if writes have moved to another.",
	},
	listenerReconnects: {
		"a notification is sent while the listener reconnects", 27, 1000,
		"A `Listener` misses notifications while it has no connection",
	},
	triggerOnOtherNode: {
		"a trigger notifies on another node, and the listener has warned", 15, 1000,
		"a `Listener` misses a trigger that notifies on another node, and warns of that.",
	},

	partialPartition: {
		"only some instances lose the writer, for longer than failover_delay", 46, 500,
		"A partition that hits only some instances for longer than `failover_delay` splits the writes.",
	},
	unidentifiedWriter: {
		"the writer refuses a new instance, which lists another writer before it or has no delay", 7, 500,
		"If such a host is listed later, the writes go ahead after the delay, although it may be the one writer of the other instances.",
	},
	unidentifiedHostBlocks: {
		"a host refuses a new instance, which lists it before the writer", 3, 500,
		"If that host is listed before the writer that the instance would take, the writes wait or fail for as long as that lasts.",
	},
	missedOutage: {
		"an instance that hasn't given the writer up uses it before the others go back", 79, 500,
		"An instance that starts just after a writer's return doesn't know of the outage, and writes there before the others do.",
	},
	sleptThroughReturn: {
		"a pool has slept through the writer's return, and wakes while it is silent again", 2, 500,
		"If that host is slow just when the pool wakes, the first writes go to the next one.",
	},
	unrecognisedCopies: {
		"only one of the copies has answered a new instance", 22, 500,
		"A new instance recognises copies only after two of them have answered.",
	},

	sessionTooOldForHandle: {
		"logins fail or are slow, and the free session is older than a handle", 0, 1000,
		"No connection is used that is older than the greatest age that an open handle has proven.",
	},
	oneWriterRefusesRead: {
		"a read on multimaster takes any node while the one writer refuses new connections", 0, 1000,
		"A read also leaves if it needs a new connection and can't open one there.",
	},
	busyPrimarySeemsDown: {
		"a standby refuses a read while the busy primary has no new connections, and counts as down", 0, 1000,
		"While every writer is down, an unsupported feature fails with the standby's error.",
	},
	readLeavesBusyPrimary: {
		"a long read is cut on a busy primary whose dials are slow, and runs on a standby", 0, 1000,
		"If `read_from` gives reads to standbys, a read that waits there for its first response is cut and runs again on a standby.",
	},
}

// sample is how often the first seeds of a test have used each excuse.
type sample struct {
	seeds int
	uses  excuseUses
}

// The tests at a distance use the same excuses at other rates than the table's.
var (
	distantFaultsSample = sample{200, excuseUses{
		forbiddenNode: 6, failingLogins: 4, slowLogin: 1, untestedConn: 1, otherPartOfBurst: 1, handlesFillServer: 1,
		loginBackoff: 4, slowIdentity: 3, fenceExamination: 30, proxyChecks: 26, burstTakesTurns: 7, newConnChecks: 1,
	}}
	distantLoadSample = sample{300, excuseUses{
		fenceExamination: 44, proxyChecks: 3, nearNodesShare: 3, poolerRotation: 10, poolWakes: 5, shortLifetime: 9, surplusWasClosed: 1,
	}}
	distantCallersSample = sample{150, excuseUses{callOnUntestedConn: 12, lossReportedLate: 10, handleForWaiter: 1, settingWasReset: 4}}
)

// quietSample has the rates of TestDifferentialQuiet.
var quietSample = sample{1000, excuseUses{
	failingLogins: 10, slowLogin: 25, sessionTooOldForHandle: 5, oneWriterRefusesRead: 3, busyPrimarySeemsDown: 3,
	readLeavesBusyPrimary: 1,
}}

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
			lines = append(lines, fmt.Sprintf("%d seeds have used an excuse %d times, and at most %d are allowed: %v (%q)",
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

func TestEachExcuseQuotesALimit(t *testing.T) {
	texts := proseByFile(t, "docs", "cluster", "driver", "health", "internal/engine")
	paths := slices.Sorted(maps.Keys(texts))
	for e, row := range excuses {
		require.NotEmpty(t, row.limit, "excuse %d", e)
		limit := plainText(row.limit)
		i := slices.IndexFunc(paths, func(path string) bool { return strings.Contains(texts[path], limit) })
		if i < 0 {
			t.Errorf("no comment or page says %q, which is the limit for: %s", row.limit, row.situation)
			continue
		}
		t.Logf("%s: %s", paths[i], row.situation)
	}
}

// proseByFile returns the plainText of the pages below some folders of the repository, and of the comments
// in their Go files. It leaves out tests.
func proseByFile(t *testing.T, folders ...string) map[string]string {
	t.Helper()
	repository, texts := os.DirFS("../../../.."), map[string]string{}
	read := func(path string, _ fs.DirEntry, err error) error {
		isCode := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
		if err != nil || !isCode && !strings.HasSuffix(path, ".md") {
			return err
		}
		content, err := fs.ReadFile(repository, path)
		text := string(content)
		if isCode {
			text = comments(t, path, text)
		}
		texts[path] = plainText(text)
		return err
	}
	for _, folder := range folders {
		require.NoError(t, fs.WalkDir(repository, folder, read))
	}
	return texts
}

// comments returns the comments in the source of a Go file.
func comments(t *testing.T, path, source string) string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.ParseComments)
	require.NoError(t, err)
	var text strings.Builder
	for _, comment := range file.Comments {
		text.WriteString(comment.Text())
	}
	return text.String()
}

var pageLink = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)

// plainText returns a text on one line, without the targets of its links and the marks around its code.
func plainText(text string) string {
	text = strings.ReplaceAll(pageLink.ReplaceAllString(text, "$1"), "`", "")
	return strings.Join(strings.Fields(text), " ")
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
