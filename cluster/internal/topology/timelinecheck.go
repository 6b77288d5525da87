package topology

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// Once an address has shown a primary and its successor, a connection through it may lead to either.
// So a query checks the server's timeline: once on a direct connection, and before each transaction
// behind a pooler, which chooses a server each time. Package exchange sends the query.

// ErrOldPrimary is the error of work that has reached an old primary, and wasn't committed there.
var ErrOldPrimary = nodestate.ErrOldPrimary

// oldPrimaryMark is in the message of a failed check, in any language, and so in the server's log.
const oldPrimaryMark = "anywriter: this server is an old primary"

// timelineCheck returns a query that fails on a primary below a timeline. The name of a WAL file
// begins with its timeline. SQL has no RAISE, so the query casts a text that is no number.
func timelineCheck(timeline uint32) string {
	return fmt.Sprintf("select (case when pg_catalog.pg_is_in_recovery() then '0' "+
		`when pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()) >= '%08X' collate pg_catalog."C" then '0' `+
		"else '%s' end)::pg_catalog.int4", timeline, oldPrimaryMark)
}

// IsOldPrimary reports whether err is a server's response to a TimelineCheck that it has failed.
func IsOldPrimary(err error) bool {
	_, refusal := pgerr.Facts(err)
	return refusal != nil && strings.Contains(refusal.Message, oldPrimaryMark)
}

// TimelineCheck returns a query that fails on the node's old primaries, or "" if its address has
// shown none.
func (n *Node) TimelineCheck() string {
	if timeline := n.state().MinTimeline; timeline != 0 {
		return timelineCheck(timeline)
	}
	return ""
}

// TimelineCheck is a check that a connection's server has to pass. The zero value is none.
type TimelineCheck struct{ timeline uint32 }

// Due reports whether there is a check.
func (k TimelineCheck) Due() bool { return k.timeline != 0 }

// SQL returns the check's query.
func (k TimelineCheck) SQL() string { return timelineCheck(k.timeline) }

// NextTimelineCheck returns the check that the server of the open transaction, or else that of the
// next one, hasn't passed. read is set for an autocommit statement that doesn't write.
func (c *Conn) NextTimelineCheck(read bool) TimelineCheck {
	s := c.Node.state()
	if s.MinTimeline == 0 || c.changesServers() && c.PG.TxStatus() == 'I' {
		c.checkedTimeline = 0
	}
	if s.MinTimeline <= c.checkedTimeline || read && s.SplitsReads { // the check would take the read to the primary
		return TimelineCheck{}
	}
	return TimelineCheck{s.MinTimeline}
}

// changesServers reports whether each transaction of the connection may reach another server.
func (c *Conn) changesServers() bool { return c.Pooled() || c.Node.state().SplitsReads }

// Passed records that the server has passed a check.
func (c *Conn) Passed(k TimelineCheck) { c.checkedTimeline = k.timeline }

// LeaveOldPrimary closes a connection whose server has failed a check. The check has left a failed
// transaction, so a pooler closes its session too. newTx is set if that began with the check.
func (c *Conn) LeaveOldPrimary(newTx bool) {
	c.Destroy()
	if newTx && c.changesServers() {
		c.Node.apply(nodestate.OldPrimaryReached{})
	}
}

var errUncheckable = errors.New("the pooler has sessions on an old primary, and the driver can't check statements on a *pgx.Conn: " +
	"use it inside a transaction, or stop the old primary and call Cluster.Reset")

// CheckExposable returns an error if statements that bypass the driver may reach an old primary.
func (c *Conn) CheckExposable() error {
	if c.Node.state().LedBack && c.changesServers() && c.PG.TxStatus() == 'I' {
		return errUncheckable
	}
	return nil
}

// recordTimeline reports the claim of any server behind the node's address, which was queried at
// sentAt. It returns ErrOldPrimary if that server must get no work.
func (n *Node) recordTimeline(claim role.Claim, sentAt time.Time) error {
	return n.apply(nodestate.TimelineSeen{Claim: claim, SentAt: sentAt}).Reject
}

// evictOldPrimary is called after a connection has shown an old primary. A pooler would keep that
// session, and PgBouncer would choose it again and again. But it closes a session whose client
// leaves inside a transaction.
func (n *Node) evictOldPrimary(ctx context.Context, c *serverConn) {
	if check := n.TimelineCheck(); check != "" && n.behindPooler() && c.pg.Exec(ctx, "begin; "+check+"; commit").Close() != nil {
		_ = c.pg.Close(ctx) // the connection is gone either way
	}
}
