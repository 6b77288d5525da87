package parity_test

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/jackc/pgx/v5"
)

// An api is one of the driver's two interfaces.
type api string

const (
	sqlAPI api = "database/sql"
	pgxAPI api = "pgxpool"
)

// An execMode is a value of default_query_exec_mode.
type execMode string

const (
	cacheStatement execMode = "cache_statement"
	cacheDescribe  execMode = "cache_describe"
	describeExec   execMode = "describe_exec"
	execOnly       execMode = "exec"
	simpleProtocol execMode = "simple_protocol"
)

// describes reports whether the mode encodes arguments for the types that the server has described.
func (m execMode) describes() bool { return m != execOnly && m != simpleProtocol }

// A call is a method of the innermost open Tx, or else of the Conn, or else of the DB or Pool.
type call string

const (
	callExec        call = "Exec"
	callQuery       call = "Query"
	callQueryRow    call = "QueryRow"
	callSendBatch   call = "SendBatch"
	callCopyFrom    call = "CopyFrom"
	callLargeObject call = "LargeObjects"
	callPing        call = "Ping"
	callPrepare     call = "Prepare"
	callCloseStmt   call = "Stmt.Close"
	callAcquire     call = "Acquire"
	callRelease     call = "Release"
	callBegin       call = "Begin"
	callCommit      call = "Commit"
	callRollback    call = "Rollback"
)

// A step is one call. A client skips a step that makes no sense in its state, such as a Commit without
// a Begin. So a program stays valid if steps are removed.
type step struct {
	call call
	statement
	args []any
	// prepared runs the text by its latest open Stmt, or by the name that Tx.Prepare has given it.
	prepared bool
	// raw makes the call on the *pgx.Conn.
	raw bool
	// closesEarly leaves the rows of a Query, or the results of a batch, unread.
	closesEarly bool
	// isChange marks a step that alters a column or makes a setting.
	isChange bool
	batch    []step
	// copy has the rows of a CopyFrom.
	copy      copyTarget
	txOptions pgx.TxOptions
}

// queries returns the steps whose texts s runs.
func (s step) queries() []step {
	switch s.call {
	case callExec, callQuery, callQueryRow:
		return []step{s}
	default:
		return s.batch
	}
}

func (s step) isPlainExec() bool { return s.call == callExec && len(s.args) == 0 && !s.prepared }

func (s step) String() string {
	var parts []string
	if s.sql != "" {
		parts = append(parts, fmt.Sprintf("%.100q", s.sql))
	}
	for _, item := range s.batch {
		parts = append(parts, item.String())
	}
	if s.call == callCopyFrom {
		parts = append(parts, s.copy.table+"."+s.copy.column)
	}
	for _, values := range [][]any{s.args, s.copy.values} {
		for _, v := range values {
			parts = append(parts, formatValue(v))
		}
	}
	if s.txOptions != (pgx.TxOptions{}) {
		parts = append(parts, fmt.Sprint(s.txOptions))
	}
	text := fmt.Sprintf("%s(%s)", s.call, strings.Join(parts, ", "))
	switch {
	case s.prepared:
		text = "Stmt." + text
	case s.raw:
		text = "PgxConn." + text
	}
	if s.closesEarly {
		text += ".Close()"
	}
	return text
}

type program struct {
	api   api
	mode  execMode
	steps []step
}

// minSteps gives each text of a program several calls before and after a change.
const minSteps = 50

const maxBatchEntries = 3

// A generator draws the steps of one program.
type generator struct {
	program
	r *rand.Rand

	statements  []statement
	alterations []string
	settings    []string
	copies      []copyTarget
	// openStmts has the statements that the current scope has prepared or inherited.
	openStmts []statement
}

func generate(seed uint64) program {
	g := generator{r: rand.New(rand.NewPCG(seed, 0))}
	// The default mode counts twice. Any twelve seeds in a row have each mode with each interface.
	modes := []execMode{cacheStatement, cacheDescribe, describeExec, cacheStatement, execOnly, simpleProtocol}
	g.api = []api{sqlAPI, pgxAPI}[seed%2]
	g.mode = modes[seed/2%uint64(len(modes))]
	all := subjects()
	for _, i := range g.r.Perm(len(all))[:2] {
		g.addSubject(all[i])
	}
	for len(g.steps) < minSteps {
		if g.oneIn(6) {
			g.useConn()
		} else {
			g.outsideTx(false)
		}
	}
	return g.program
}

func (g *generator) addSubject(s subject) {
	for _, i := range g.r.Perm(len(s.statements))[:2] {
		g.statements = append(g.statements, s.statements[i])
	}
	if s.alteration != "" {
		g.alterations = append(g.alterations, s.alteration)
	}
	g.settings = append(g.settings, s.settings...)
	g.copies = append(g.copies, s.copies...)
}

func (g *generator) oneIn(n int) bool { return g.r.IntN(n) == 0 }

func (g *generator) add(s step) { g.steps = append(g.steps, s) }

func (g *generator) addCommand(sql string) {
	g.add(step{call: callExec, sql: sql, shape: utility})
}

func (g *generator) addChange(sql string) {
	s := step{call: callExec, sql: sql, shape: utility, isChange: true}
	if strings.HasPrefix(sql, "select") {
		s.shape = dml
	}
	g.add(s)
}

// repeat calls f up to n times, in a scope whose Stmts end with it.
func (g *generator) repeat(n int, f func()) {
	outer := g.openStmts
	for range 1 + g.r.IntN(n) {
		f()
	}
	g.openStmts = outer
}

func (g *generator) useConn() {
	g.add(step{call: callAcquire})
	g.repeat(4, func() { g.outsideTx(true) })
	g.add(step{call: callRelease})
}

func (g *generator) outsideTx(onConn bool) {
	switch {
	case g.oneIn(4):
		g.transaction(onConn)
	case g.oneIn(25):
		g.add(step{call: callPing})
	case onConn && g.oneIn(8):
		g.addCommand("begin")
		g.work(true)
		g.addCommand(pick(g.r, []string{"commit", "rollback"}))
	default:
		g.work(onConn)
	}
}

func (g *generator) transaction(onConn bool) {
	begin := step{call: callBegin}
	switch {
	case g.api == pgxAPI && onConn && g.oneIn(3):
		begin.txOptions.CommitQuery = "commit and chain"
	case g.oneIn(8):
		begin.txOptions.IsoLevel = pick(g.r, []pgx.TxIsoLevel{pgx.RepeatableRead, pgx.Serializable})
	case g.oneIn(15):
		begin.txOptions.AccessMode = pgx.ReadOnly
	}
	g.add(begin)
	if len(g.settings) > 0 && !g.oneIn(3) {
		g.addChange(pick(g.r, g.settings))
	}
	g.repeat(3, g.insideTx)
	g.endTx()
	if begin.txOptions.CommitQuery != "" {
		g.work(true)
		g.addCommand("rollback")
	}
}

func (g *generator) endTx() {
	g.add(step{call: pick(g.r, []call{callCommit, callCommit, callCommit, callRollback})})
}

func (g *generator) insideTx() {
	switch {
	case g.api == pgxAPI && g.oneIn(25):
		g.add(step{call: callLargeObject})
	case g.api == pgxAPI && g.oneIn(8):
		g.add(step{call: callBegin})
		g.work(true)
		g.endTx()
	case g.api == pgxAPI && g.oneIn(5):
		g.useStmt()
	case g.oneIn(15):
		g.addCommand("savepoint s")
		g.work(g.api == pgxAPI)
		g.addCommand("rollback to s")
	default:
		g.work(g.api == pgxAPI)
	}
}

// work adds a call that runs a statement, or a change between two such calls.
func (g *generator) work(mayBeRaw bool) {
	switch {
	case len(g.alterations) > 0 && len(g.steps) > minSteps/4 && g.oneIn(5):
		g.addChange(g.alterations[0])
		g.alterations = g.alterations[1:]
	case mayBeRaw && g.oneIn(10):
		g.add(onPgxConn(g.drawPgxCall()))
	case g.api == pgxAPI:
		g.add(g.drawPgxCall())
	case g.oneIn(3):
		g.useStmt()
	default:
		g.add(g.drawQuery(pick(g.r, g.statements)))
	}
}

// onPgxConn moves a step to the *pgx.Conn. The step gets texts of its own, because the
// *pgx.Conn has another statement cache than the driver.
func onPgxConn(s step) step {
	s.raw = true
	if s.sql != "" {
		s.sql += " -- raw"
	}
	for i := range s.batch {
		s.batch[i].sql += " -- raw"
	}
	return s
}

// useStmt runs a Stmt, which it may prepare before and close afterwards.
func (g *generator) useStmt() {
	s := pick(g.r, g.statements)
	if s.hasNamedArgs() {
		return
	}
	closes := g.api == sqlAPI && !g.oneIn(3)
	if len(g.openStmts) > 0 && g.oneIn(2) {
		s, closes = pick(g.r, g.openStmts), closes && g.oneIn(4)
	} else {
		g.add(step{call: callPrepare, statement: s})
		if !closes {
			g.openStmts = append(g.openStmts, s)
		}
	}
	for range 1 + g.r.IntN(2) {
		query := g.drawQuery(s)
		query.prepared = true
		g.add(query)
	}
	if closes {
		g.add(step{call: callCloseStmt, statement: s})
	}
}

func (g *generator) drawQuery(s statement) step {
	c := pick(g.r, []call{callExec, callExec, callExec, callQuery, callQuery, callQueryRow})
	return step{call: c, statement: s, args: s.drawArgs(g.r), closesEarly: c == callQuery && g.oneIn(6)}
}

// drawPgxCall draws from the calls that pgx's pool, Conn and Tx have in common.
func (g *generator) drawPgxCall() step {
	switch {
	case g.oneIn(6):
		s := step{call: callSendBatch, closesEarly: g.oneIn(4)}
		for range 1 + g.r.IntN(maxBatchEntries) {
			item := g.drawQuery(pick(g.r, g.statements))
			s.batch = append(s.batch, item)
		}
		return s
	case len(g.copies) > 0 && g.oneIn(6):
		target := pick(g.r, g.copies)
		target.values = []any{pick(g.r, target.values), pick(g.r, target.values)}
		return step{call: callCopyFrom, copy: target}
	default:
		return g.drawQuery(pick(g.r, g.statements))
	}
}
