package differential_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/engine"
)

// replicationKind says how fake servers that all take writes describe themselves. They still share one table.
type replicationKind string

const (
	pglogicalMesh    replicationKind = "a mesh of pglogical"
	subscriptionMesh replicationKind = "a mesh of PostgreSQL's subscriptions"
	serverCopies     replicationKind = "copies of one server"
	// multimasterNodes are online whenever they run.
	multimasterNodes replicationKind = "multimaster"
)

func (k replicationKind) isMesh() bool { return k == pglogicalMesh || k == subscriptionMesh }

// insertion is an INSERT that a server has accepted.
type insertion struct {
	id     int64
	server int
	// sentAt is when the client began the transaction. A stall delays the arrival, but not this time.
	sentAt time.Time
}

// sinceEpoch counts from PostgreSQL's epoch, at which virtual time begins too.
func sinceEpoch(t time.Time) time.Duration {
	return t.Sub(time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC))
}

// statement knows the queries whose answers differ from those of a primary with standbys.
func (k replicationKind) statement(sql string) *fakeStatement {
	if k == "" {
		return nil
	}
	for _, name := range []string{"postgres", "pglogical", "multimaster"} {
		switch profile, _ := engine.ByName(name); {
		case sql == "":
		case sql == profile.Identity:
			return query(3, func(s *fakeSession) []any { return k.identity(s.server, profile) })
		case strings.Contains(sql, profile.Identity) && strings.Contains(sql, "pg_backend_pid"):
			return query(4, func(s *fakeSession) []any { return append(k.identity(s.server, profile), s.pid) })
		case sql == profile.Progress && k.isMesh():
			return query(countColumns(sql), (*fakeSession).meshProgress)
		case sql == profile.Peers:
			return query(2, func(*fakeSession) []any { return []any{nil, "a,b,c"} })
		case sql == profile.SessionCheck:
			return query(2, func(*fakeSession) []any { return []any{nil, nil} })
		}
	}
	return nil
}

func (k replicationKind) identity(s *fakeServer, asked engine.Profile) []any {
	row := s.identity()
	if asked.Mesh {
		row[0] = nil
	}
	switch k {
	case pglogicalMesh:
		row[2] = "plpgsql,pglogical"
	case multimasterNodes:
		row[2] = "plpgsql,multimaster"
	}
	return row
}

// meshLinks describes a server that subscribes to all others, as they do to it.
func (s *fakeSession) meshLinks() (feedList, slotList string, streaming int) {
	var feeds, slots []string
	for _, peer := range s.env.servers {
		if peer == s.server {
			continue
		}
		feeds = append(feeds, fmt.Sprintf("from%d_to%d", peer.number, s.server.number))
		confirmed, active := s.server.slotOf(peer)
		slots = append(slots, fmt.Sprintf("from%d_to%d:%s:%s", s.server.number, peer.number, walPosition(confirmed), boolText(active)))
		if _, active := peer.slotOf(s.server); active {
			streaming++
		}
	}
	return strings.Join(feeds, ","), strings.Join(slots, ","), streaming
}

func (s *fakeSession) meshProgress() []any {
	feeds, slots, streaming := s.meshLinks()
	disconnected := streaming < len(s.env.servers)-1
	if s.env.setup.replication == pglogicalMesh {
		disconnected = streaming == 0
	}
	return []any{
		s.server.startTime(), walPosition(time.Now()), nil, nil, s.server.uptime(),
		feeds, slots, "f", boolText(disconnected),
	}
}

func boolText(b bool) string { return fmt.Sprint(b)[:1] }

// walPosition returns the position of a log that grows steadily. It is odd, and so never at a page boundary.
func walPosition(at time.Time) string { return fmt.Sprintf("1/%X", 2*sinceEpoch(at).Milliseconds()+1) }

// lag returns the age of the oldest change that the server lacks, and whether it reads the others' logs.
// After a start, the lag falls evenly.
func (s *fakeServer) lag() (lag time.Duration, streaming bool) {
	left := s.catchUpTime - time.Since(s.startedAt)
	switch {
	case !s.running:
		return time.Since(s.stoppedAt), false
	case s.scriptedLag != nil:
		return s.scriptedLag()
	case left <= 0:
		return 0, true
	}
	downtime := s.startedAt.Sub(s.stoppedAt)
	return time.Duration(float64(downtime) * left.Seconds() / s.catchUpTime.Seconds()), true
}

// usualReconnectDelay is how long after a provider's start its subscribers connect again.
const usualReconnectDelay = 2 * time.Second

// slotOf returns the state of the slot through which a peer reads the server's log.
func (s *fakeServer) slotOf(peer *fakeServer) (confirmed time.Time, active bool) {
	lag, streaming := peer.lag()
	if time.Since(s.startedAt) < max(usualReconnectDelay, peer.reconnectDelay) {
		// A slot comes back with the position that was last saved.
		lag, streaming = max(lag, time.Since(s.stoppedAt)+time.Second), false
	}
	return time.Now().Add(-lag), streaming && s.running
}
