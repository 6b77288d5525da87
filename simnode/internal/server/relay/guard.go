package relay

import (
	"bytes"
	"cmp"
	"errors"
	"regexp"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

// The guard keeps a session within the server's scratchdb.Scope, in two steps. A command that names a
// database or a role is checked before it is sent. A transaction that may have changed one in another
// way, as in a DO block, is checked before it commits: relay intercepts that commit.

// guard is the state of those checks in one session.
type guard struct {
	// watching is set while the open transaction, or the next one, must be checked before it commits.
	watching atomic.Bool
	// backslashEscapes is set while standard_conforming_strings is off.
	backslashEscapes atomic.Bool
}

// inspection is what the guard has read in a text. Most texts have none.
type inspection struct {
	// commands are those that name a database or a role.
	commands []parse.Shared
	// watched is set if the text's transaction must be checked before it commits.
	watched bool
	// unreadable is the grammar's error for a command about a database.
	unreadable error
}

var (
	// namesShared chooses the commands that are worth the grammar's time.
	namesShared = regexp.MustCompile(`^((create|alter|drop) (database|role|user|group|system)|(grant|revoke|comment|security)\b.*\bon database)\b`)
	// aboutDatabase matches the commands that may be beyond a rollback.
	aboutDatabase = regexp.MustCompile(`^(create|alter|drop) database\b`)
)

// standard returns a text as it is written with standard_conforming_strings on.
func (g *guard) standard(sql string) string {
	return grammar.StringSyntax{BackslashEscapes: g.backslashEscapes.Load()}.Standard(sql)
}

// inspect returns nil for a text that needs no check.
func (r *relayed) inspect(sql string) *inspection {
	sql = r.guard.standard(sql)
	info := stmtclass.Classify(sql)
	watched := r.cfg.Server.scope.NeedsCheck(sql, info)
	if !watched && (info.DML || info.Class != stmtclass.Write) {
		return nil
	}
	found := &inspection{watched: watched}
	for rest := sql; rest != ""; {
		start, end := stmtclass.First(rest, false)
		command := rest[start:end]
		if rest = rest[max(end, 1):]; stmtclass.Classify(command).DML {
			continue
		}
		if text := words(command); namesShared.MatchString(text) {
			shared, err := parse.SharedObjects(command)
			if err != nil && aboutDatabase.MatchString(text) {
				found.unreadable = err
			}
			found.commands = append(found.commands, shared)
			found.watched = found.watched && !(shared.Immediate && info.Commands == 1)
		}
	}
	if !found.watched && found.commands == nil {
		return nil
	}
	return found
}

// createdDatabase returns the name in a CREATE DATABASE, or "". found may be nil.
func (found *inspection) createdDatabase() string {
	if found == nil || len(found.commands) != 1 { // it can't run with other commands
		return ""
	}
	return found.commands[0].CreatedDatabase
}

// checkStatement makes the server refuse a Query or a Bind whose text leaves the Scope.
func (r *relayed) checkStatement(m *message, found *inspection) (refused bool, err error) {
	if found == nil {
		return false, nil
	}
	if found.commands != nil { // an earlier statement of a pipeline may create what this one names
		if skipped, err := r.drain(); skipped || err != nil {
			return false, err
		}
	}
	err = found.unreadable
	for i := 0; i < len(found.commands) && err == nil; i++ {
		err = r.checkCommand(found.commands[i])
	}
	if err == nil && found.watched {
		err = r.cfg.Server.scope.ShareRoles(r.ctx, m.about.sql)
	}
	if err != nil {
		return true, r.refuse(m, refusalOf(err))
	}
	m.about.createdDatabase, m.watched = found.createdDatabase(), found.watched
	if found.watched {
		r.guard.watching.Store(true)
	}
	return false, nil
}

func (r *relayed) checkCommand(c parse.Shared) (err error) {
	scope := r.cfg.Server.scope
	if c.AltersSystem {
		return scope.CheckServerChange("ALTER SYSTEM")
	}
	check := func(use scratchdb.Use, kind scratchdb.Kind, names ...string) {
		for i := 0; i < len(names) && err == nil; i++ {
			err = scope.Check(r.ctx, use, kind, cmp.Or(names[i], r.client.Session.User))
		}
	}
	if c.Template != "" {
		check(scratchdb.Copy, scratchdb.Database, c.Template)
	}
	check(scratchdb.Change, scratchdb.Database, c.ChangedDatabases...)
	check(scratchdb.Drop, scratchdb.Database, c.DroppedDatabases...)
	check(scratchdb.Change, scratchdb.Role, c.ChangedRoles...)
	check(scratchdb.Drop, scratchdb.Role, c.DroppedRoles...)
	return err
}

// refusalOf returns the client's error for a check that has failed, or that couldn't be made.
func refusalOf(err error) *sqlerr.Error {
	var refused *scratchdb.RefusedError
	var own *sqlerr.Error
	switch {
	case errors.As(err, &refused):
		return sqlerr.New("42501", "%s", refused.Reason).WithHint("%s", refused.Hint)
	case errors.As(err, &own):
		return own
	}
	return sqlerr.New("58000", "the node can't check which databases and roles the run may use: %v", err)
}

// checkCommit returns the client's error for a transaction that may not commit, or nil. The session is
// between two exchanges.
func (r *relayed) checkCommit() (refusal *sqlerr.Error, err error) {
	if !r.guard.watching.Load() || r.status.Load() != 'T' {
		return nil, nil
	}
	tx := func(sql string) (string, error) {
		var h *held
		if h, err = r.execOwn(sql); err != nil {
			return "", err
		}
		if h.failure != nil {
			return "", errorOf(h.failure)
		}
		return string(h.value), nil
	}
	failure := r.cfg.Server.scope.CheckCommit(r.ctx, tx)
	if err != nil || failure == nil {
		return nil, err
	}
	return refusalOf(failure), nil
}

// mayCommitOpen is mayCommit for the open transaction, which the guard checks first.
func (r *relayed) mayCommitOpen() error {
	switch refusal, err := r.checkCommit(); {
	case err != nil:
		return err
	case refusal != nil:
		return refusal
	}
	return r.mayCommit()
}

// mayEnd is mayCommit for a text that the server runs as it is. If that is one such as COMMIT AND CHAIN,
// the caller has ended the exchange before it.
func (r *relayed) mayEnd(sql string) error {
	if r.endsWatched(sql) {
		return r.mayCommitOpen()
	}
	return r.mayCommit()
}

// endsWatched reports whether a text commits a transaction that the guard must check.
func (r *relayed) endsWatched(sql string) bool {
	return r.guard.watching.Load() && stmtclass.Classify(sql).Commits
}

// classifyGuarded is classify, but runs a watched DO, CALL or script in a transaction of relay's.
func (r *relayed) classifyGuarded(m *message, sql string, open bool) statement {
	if !r.guard.watching.Load() {
		return classify(sql, open)
	}
	sql = r.guard.standard(sql)
	if info := stmtclass.Classify(sql); m.watched && !open && (info.Procedural || info.Commands > 1) && !info.ControlsTx {
		return plain
	}
	return classify(sql, open)
}

// prepareQuery is prepare for a Query.
func (r *relayed) prepareQuery(m *message) error {
	r.skipping = false
	m.about.sql, _ = text(m.body())
	found := r.inspect(m.about.sql)
	if r.guard.watching.Load() || found != nil && found.watched {
		if done, err := r.separateCommits(m); done || err != nil {
			return err
		}
		found = r.inspect(m.about.sql)
	}
	refused, err := r.intercept(m, true, nil)
	if !refused && err == nil {
		_, err = r.checkStatement(m, found)
	}
	r.answerShow(m)
	return err
}

// separateCommits sends the beginning of a Query as a Query of its own, if a watched transaction ends
// within the text. Relay can then intercept that end. m keeps the last part. done is set if no more is
// to be prepared.
func (r *relayed) separateCommits(m *message) (done bool, err error) {
	parts := splitAtEnds(r.guard.standard(m.about.sql))
	for len(parts) > 1 {
		if r.unsynced || stmtclass.Classify(parts[0]).CopyIn {
			return true, r.refuse(m, sqlerr.New("0A000", "the node checks a transaction that may change databases or roles, "+
				"so its end needs a query string of its own here"))
		}
		if failed, err := r.runPart(m, parts[0]); failed || err != nil {
			return true, err
		}
		parts = parts[1:]
		m.raw, m.about.sql = encode(&pgproto3.Query{String: parts[0]}), parts[0]
	}
	return false, nil
}

// splitAtEnds divides a text so that each command that ends a transaction is a part. A ROLLBACK stays
// with the commands before it, which would otherwise commit by themselves.
func splitAtEnds(sql string) (parts []string) {
	if info := stmtclass.Classify(sql); !info.EndsTx || info.Commands < 2 {
		return nil
	}
	begin, pending := 0, false // pending says that sql[begin:at] has a command
	for at := 0; at < len(sql); {
		_, end := stmtclass.First(sql[at:], false)
		end = at + max(end, 1)
		info := stmtclass.Classify(sql[at:end])
		if info.Commits && pending {
			parts, begin = append(parts, sql[begin:at]), at
		}
		if pending = pending || info.Commands > 0; info.EndsTx {
			parts, begin, pending = append(parts, sql[begin:end]), end, false
		}
		at = end
	}
	if pending {
		parts = append(parts, sql[begin:])
	}
	return parts
}

// joinSeries takes over a series whose first messages are sent, so that its Sync commits nothing
// unchecked. m is its first watched statement. done is false if the series has failed, and m is yet to be sent.
func (r *relayed) joinSeries(m *message) (done bool, err error) {
	if skipped, err := r.drain(); skipped || err != nil {
		return false, err
	}
	begun := r.txState.status == 'I'
	if begun {
		err = r.execOrFatal("begin") // the implicit transaction becomes a block
	} else {
		_, err = r.exchange() // for the status
	}
	if err != nil {
		return true, err
	}
	if m.kind == 'Q' && stmtclass.Classify(m.about.sql).ControlsTx { // the transaction is the client's
		return false, nil
	}
	return true, (&series{relayed: r, open: !begun, begun: begun}).run(m)
}

// noteAnswer follows the answers that matter to the guard.
func (r *relayed) noteAnswer(m *message) {
	switch m.kind {
	case 'S':
		if name, rest := text(m.body()); name == "standard_conforming_strings" {
			r.guard.backslashEscapes.Store(string(rest) == "off\x00")
		}
	case 'C':
		if string(m.body()) != "CREATE DATABASE\x00" {
			return
		}
		if name := r.pendingQueue.head().createdDatabase; name != "" {
			// If this fails, the database counts as the user's: it is neither used nor dropped.
			_ = r.cfg.Server.scope.AddDatabase(r.ctx, name)
		}
	case 'E':
		var e pgproto3.ErrorResponse
		if r.guard.watching.Load() && m.more == 0 && bytes.Contains(m.raw, []byte("\x00C2D000\x00")) && e.Decode(m.body()) == nil {
			e.Hint = "On a real PostgreSQL server, anywriter checks a block that may change databases or roles before it commits, " +
				"so that block can't end transactions."
			m.raw = encode(&e)
		}
	}
}
