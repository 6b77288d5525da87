package nodestate

import (
	"time"

	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
)

const (
	// maxFullBackoff bounds the pause while the node gives no further connection: the server is
	// full, or the address has moved away from the primary.
	maxFullBackoff = time.Second

	// While no node takes writes, the address of a node that takes none is dialed again: every
	// redialInterval if there has been a writer, and otherwise every readersRedialInterval.
	redialInterval, readersRedialInterval = time.Second, 30 * time.Second
	// forbiddenConnLifetime is how often the prober of a lagging replica, or of another cluster's
	// server, reconnects. The address may also lead to a better server, and has no other work.
	forbiddenConnLifetime = 2 * time.Second
)

// ProbeStep is what the prober does next.
type ProbeStep uint8

// The prober calls NextProbe again after each of the first four steps. The others end the probe.
const (
	// Disconnect closes the prober's connection.
	Disconnect ProbeStep = iota + 1
	// ProbeOnOwnConn probes the node on the prober's connection.
	ProbeOnOwnConn
	// ProbeOnPool finds out whether the server answers on the pool's connections.
	ProbeOnPool
	// LogIn opens the prober's connection, and probes the node on it.
	LogIn
	// CheckAlive ends the probe with the result of a liveness check.
	CheckAlive
	// Report ends the probe with the result of ProbeOnOwnConn or LogIn.
	Report
	// Pass ends the probe as a success, although the prober has no connection.
	Pass
	// Skip ends the probe without news about the node.
	Skip
)

// ProberConn is the state of the prober's connection during a probe.
type ProberConn uint8

const (
	// NoConn means that the prober has no connection.
	NoConn ProberConn = iota
	// ConnOpen is a connection that this probe hasn't used.
	ConnOpen
	// ConnProbed is a connection on which the server has answered, if only with an error.
	ConnProbed
	// ConnEndedIdle is a connection that the server or a pooler has ended for being idle.
	ConnEndedIdle
	// ConnBroken is a connection that has failed in any other way.
	ConnBroken
)

// PoolAnswer is the result of ProbeOnPool.
type PoolAnswer uint8

const (
	// PoolNotAsked means that there is no result, or none since the probe's login.
	PoolNotAsked PoolAnswer = iota
	// PoolAnswered means that the server has answered on a connection of the pool.
	PoolAnswered
	// PoolSilent means that it hasn't.
	PoolSilent
)

// ProbeFacts is what the prober knows at one point of a probe, beside the node's State.
type ProbeFacts struct {
	Conn ProberConn
	// ConnAge is the age of an open connection, which may reach ConnLifetime.
	ConnAge, ConnLifetime time.Duration
	// ConnStale is set if the pool has been reset since the connection was opened, if the connection
	// leads to the wrong one of a name's servers, or if it is too old for the handles of a sql.DB.
	ConnStale bool
	// MultipleServers is set if the host name has several servers.
	MultipleServers bool

	// Backoff is the result of an earlier probe's login, for as long as no login is due after it.
	Backoff logins.Result
	// Unreachable is set if State.LastError says that the address accepts no connection.
	Unreachable bool
	// Login is the result of this probe's login.
	Login logins.Result

	Pool PoolAnswer
	// PoolHasConns is set if the pool has connections, idle or in use.
	PoolHasConns bool
	// PoolBusy is set if a connection of the pool is in use.
	PoolBusy bool
	// OneSession is set if the pool has a connection to a pooler, and the application has only one
	// handle. In session mode, a connection of the prober's would take another program's session.
	OneSession bool
}

// NextProbe returns the next step of a probe. If maxBackoff isn't 0, the prober's next login must
// wait: twice as long as the last one did, but at most for maxBackoff.
func NextProbe(s *State, f ProbeFacts) (step ProbeStep, maxBackoff time.Duration) {
	needsLogin := s.pinned && s.contact.shuttingDown // no session shows whether the shutdown goes on
	shares := f.OneSession && !s.NeedsTrial() && !needsLogin
	switch {
	case f.Login == logins.Denied && s.pinned && s.contact.refused: // all programs must see its return together
		return Pass, maxFullBackoff
	case f.Login != logins.NoLogin:
		return afterLogin(f)
	case (shares || needsLogin) && f.Conn == ConnOpen:
		return Disconnect, 0
	case shares && f.Conn == NoConn && f.Pool == PoolNotAsked:
		return ProbeOnPool, 0
	case shares && f.Conn == NoConn && f.Pool == PoolAnswered:
		return Pass, 0
	case shares && f.Conn == NoConn && f.PoolBusy:
		return CheckAlive, 0
	case f.Conn == ConnOpen && (f.ConnStale || f.ConnAge > proberConnLifetime(s, f.ConnLifetime)):
		return Disconnect, 0
	case f.Conn == ConnOpen:
		return ProbeOnOwnConn, 0
	// The end of an idle session, or of one of a name's servers, says nothing about the node.
	case f.Conn == ConnProbed, f.Conn == ConnBroken && !f.MultipleServers:
		return Report, 0
	case f.Backoff != logins.NoLogin:
		return duringBackoff(s, f), 0
	default:
		return LogIn, 0
	}
}

func proberConnLifetime(s *State, lifetime time.Duration) time.Duration {
	if s.Mismatch.Found() || s.Lagging && !s.TakesWrites() {
		return min(lifetime, forbiddenConnLifetime)
	}
	return lifetime
}

// duringBackoff lets the pool's connections answer in place of the prober's.
func duringBackoff(s *State, f ProbeFacts) ProbeStep {
	sessionsMatter := s.Overruled || s.pinned && f.PoolHasConns // to operations, or to the Tenure
	switch {
	case s.LoginRefusal != nil && !sessionsMatter:
		return Skip
	case f.Pool == PoolNotAsked:
		return ProbeOnPool
	case f.Pool == PoolAnswered:
		return Pass
	case f.PoolHasConns: // they are all busy
		return CheckAlive
	case s.LoginRefusal != nil, f.Backoff == logins.Full && !f.Unreachable: // the pool's dial may be newer
		return Skip
	default:
		return LogIn
	}
}

// afterLogin judges the node by the prober's login, and by the pool's connections if that has failed.
func afterLogin(f ProbeFacts) (ProbeStep, time.Duration) {
	refused := f.Login == logins.Full || f.Login == logins.Refused
	switch {
	case f.Login == logins.Succeeded, f.Login == logins.Abandoned:
		return Report, 0
	case f.Login == logins.MissedPrimary:
		return Pass, maxFullBackoff
	case f.Login == logins.Denied: // the server is healthy
		return Pass, logins.MaxDeniedBackoff
	case f.Pool == PoolNotAsked:
		return ProbeOnPool, 0
	case f.Login == logins.ShuttingDown: // other nodes are better
		return Report, 0
	case f.Pool == PoolAnswered, refused && f.PoolHasConns:
		return Pass, maxFullBackoff
	case f.Login == logins.Full:
		return Report, maxFullBackoff
	default:
		return Report, 0
	}
}

// RedialFacts is what the prober knows after an answer on its own connection.
type RedialFacts struct {
	// SinceDial is the time since the prober last connected, or asked for a trial.
	SinceDial time.Duration
	// WriterMissing is set if no node takes writes on new connections, and WriterJustMissed if a
	// writer's new connection has just led to a standby.
	WriterMissing, WriterJustMissed bool
	// HadWriter is set once any node has taken writes.
	HadWriter bool
}

// RedialDue reports whether the prober must ask for a trial, because only a new connection can show
// that the node can do more. For a node that refuses logins, logins.RefusalCheck decides that.
func RedialDue(s *State, f RedialFacts) bool {
	switch {
	case !s.NeedsTrial() || !s.Available() || !f.WriterMissing:
		return false
	case f.WriterJustMissed:
		return true
	case f.HadWriter:
		return f.SinceDial >= redialInterval
	default:
		return f.SinceDial >= readersRedialInterval
	}
}

// NeedsTrial reports whether a trial may show that the node can do more than the prober has found.
func (s *State) NeedsTrial() bool {
	switch {
	case !s.Membership.Active():
		return false
	case s.Mismatch.Found(): // without a login, the mismatch may be that of a former server
		return !s.Reachable || s.LoginRefusal != nil
	default:
		return !s.Available() && !s.Overruled || !s.TakesWrites() || s.SameAs != ""
	}
}
