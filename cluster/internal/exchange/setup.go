package exchange

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/wire/syncrep"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Setup is the settings that all sessions of one handle of database/sql must have. It is
// immutable, and nil has none.
type Setup struct {
	commands []Setting
	// key is equal for setups with the same commands. It has their values, so it must not be shown.
	key          string
	setsReadOnly bool
}

// Setting is a command for which stmtclass.IsSetting is true, with its arguments in text format.
type Setting struct {
	SQL  string
	Args [][]byte
}

// With returns a setup that has one more command.
func (s *Setup) With(command Setting) *Setup {
	next := &Setup{key: fmt.Sprintf("%s%q%#v", s.Key(), command.SQL, command.Args), setsReadOnly: command.setsReadOnly() || s.SetsReadOnly()}
	if s != nil {
		next.commands = slices.Clone(s.commands)
	}
	next.commands = append(next.commands, command)
	return next
}

// Key returns the value of topology.Conn.Setup for a connection with these settings.
func (s *Setup) Key() string {
	if s == nil {
		return ""
	}
	return s.key
}

// SetsReadOnly reports whether the settings may change whether transactions are read-only. s may be nil.
func (s *Setup) SetsReadOnly() bool { return s != nil && s.setsReadOnly }

// texts returns the command and its arguments. Each of them may have the name of a setting.
func (c Setting) texts() []string {
	texts := []string{c.SQL}
	for _, arg := range c.Args {
		texts = append(texts, string(arg))
	}
	return texts
}

func (c Setting) setsReadOnly() bool {
	return stmtclass.Classify(c.SQL).SetsReadOnly || slices.ContainsFunc(c.texts(), stmtclass.IsReadOnlySetting)
}

// ApplySetup makes the settings on an idle connection that has no setup yet. That takes one round
// trip. If the server refuses a command, it undoes the others too.
func (sc *ServerConn) ApplySetup(ctx context.Context, s *Setup) error {
	var batch pgconn.Batch
	for _, command := range s.commands {
		batch.ExecParams(command.SQL, command.Args, nil, nil, nil)
	}
	if err := sc.PG.ExecBatch(ctx, &batch).Close(); err != nil {
		return err
	}
	sc.RecordSetup(s)
	return nil
}

// RecordSetup records that the commands of a setup have run on the connection.
func (sc *ServerConn) RecordSetup(s *Setup) {
	sc.Setup, sc.SetupSetsReadOnly = s.key, s.setsReadOnly
	for _, command := range s.commands {
		for _, text := range command.texts() {
			x := Exchange{Conn: sc, Request: Request{SQL: text, Info: stmtclass.Info{Configures: true}}}
			x.noteForcedRestart()
			syncrep.RecordStatement(sc.PG, x.SQL, &x.Info)
		}
	}
}

// DropOtherStatements forgets the statements that were described under another setup, where their
// names may have meant objects of other types. A request that makes settings keeps them, because
// it is often followed by the rest of their setup.
func (sc *ServerConn) DropOtherStatements(next *Request) {
	if sc.stmtsSetup != sc.Setup && next.Class().Dirt != stmtclass.DirtSetting {
		sc.stmtsSetup = sc.Setup
		sc.Stmts.Forget()
	}
}

// ForgetServerSession lets the checkout's next statements run in any of a pooler's sessions.
func (sc *ServerConn) ForgetServerSession() { sc.backendPID = "" }

// RepeatSetup makes the settings again if the next flush may reach another of a pooler's sessions.
// The commands end with Flush instead of Sync, so the pooler keeps their session for that flush.
// If the caller then sends nothing, it must call ReleaseSetupSession. s may be nil. An error
// closes the connection.
func (sc *ServerConn) RepeatSetup(ctx context.Context, s *Setup) error {
	if s == nil || !sc.BehindPooler() || sc.PG.TxStatus() != 'I' {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := sc.runUnsynced(ctx, slices.Concat([]Setting{{SQL: "begin"}}, s.commands, []Setting{{SQL: "commit"}})); err != nil {
		sc.Destroy()
		return err
	}
	sc.setupRepeatedAt = sc.Mark()
	return nil
}

// ReleaseSetupSession frees the pooler's session if nothing has been sent since RepeatSetup.
func (sc *ServerConn) ReleaseSetupSession(ctx context.Context) {
	if !sc.setupRepeatedAt.Flushed() && !sc.PG.IsClosed() {
		sc.endUnsynced(ctx)
	}
}
