package truth_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// form is a template of SQL that writes. These characters are replaced in its text:
//
//	@  a new mark
//	~  a mark that the text rolls back
//	#  a number that makes a name unique
//	?  an awkward literal
//	^  an awkward comment
type form struct {
	name, text string
	flags      formFlags
}

type formFlags uint16

const (
	returnsRows formFlags = 1 << iota
	noArguments           // the server takes no parameters in this text
	script                // several commands, which also take no parameters
	readsFollow           // the script has only reads after its first command
	commits               // it ends a transaction, or fails inside one
	needsTx
	needsForeignTable
	hidden            // its text looks like a read
	needsOrdinaryRole // a superuser bypasses policies
)

const hiddenCTE = "writing CTE between literals"

var forms = []form{
	{"INSERT", "^insert into marks values (@)", 0},
	{"INSERT RETURNING", "insert into marks values (@), (@) returning mark", returnsRows},
	{"MERGE", "merge into marks using (select @ as m) s on false when not matched then insert values (m)", 0},
	{hiddenCTE, "with a as (select ?), ^w as (insert into marks values (@) returning mark), b as (select ?) select mark from w", returnsRows},
	{"function between literals", "select concat(?, ^add_mark(@), ?)", returnsRows},
	{"function in FROM", "^select * from public.add_mark ^(@)", returnsRows},
	{"function in VALUES", `(values ("add_mark"(@)))`, returnsRows},
	{"function with a built-in name", "select lower(@) as mark", returnsRows},
	{"view that writes", "select mark from marking_view where n = @", returnsRows | hidden},
	{"policy that writes", "select n as mark from numbers where n = @", returnsRows | hidden | needsOrdinaryRole},
	{"operator that writes", "select !! @ as mark", returnsRows | hidden},
	{"EXPLAIN ANALYZE", "explain ^(analyze) insert into marks values (@)", returnsRows},
	{"CREATE TABLE AS", "create temp table t# on commit drop as select add_mark(@)", noArguments},
	{"cursor WITH HOLD", "declare c# cursor with hold for select add_mark(@)", noArguments},
	{"COPY TO", "copy (insert into marks values (@) returning mark) to stdout", noArguments},
	{"CALL", "call put_mark(@)", 0},
	{"CALL that commits", "^call commit_marks(@, @)", commits},
	{"DO", "do $do$ begin insert into marks values (~); raise division_by_zero; exception when division_by_zero then insert into marks values (@); end $do$", noArguments},
	{"DO that commits", "do $do$ begin insert into marks values (@); commit; insert into marks values (~); rollback; insert into marks values (@); end $do$", noArguments | commits},
	{"two INSERTs", "insert into marks values (@); ^insert into marks values (@)", script},
	{"INSERT before a read", "insert into marks values (@); select 1", script | readsFollow},
	{"INSERT between reads", "select ?; ^insert into marks values (@); select ?", script},
	{"PREPARE and EXECUTE", "prepare p# as insert into marks values (@); execute p#; deallocate p#", script},
	{"savepoint", "savepoint a; insert into marks values (~); rollback to a; insert into marks values (@)", script | needsTx},
	{"BEGIN to COMMIT", "begin; insert into marks values (@); ^commit", script | commits},
	{"COMMIT between literals", "insert into marks select @ where ? is not null; ^end; insert into marks select @ where ? is not null", script | commits},
	{"COMMIT AND CHAIN", "begin; insert into marks values (@); commit and chain; insert into marks values (@); commit", script | commits},
	{"ROLLBACK and INSERT", "begin; insert into marks values (~); rollback; insert into marks values (@)", script | commits},
	{"foreign INSERT", "insert into remote_marks values (@)", needsForeignTable},
	{"foreign and local INSERT", "with w as (insert into remote_marks values (@)) insert into marks values (@)", needsForeignTable},
}

var (
	literals = []string{
		`'it''s'`, `E'O\'Brien'`, `e'\\'`, `$$it's$$`, `$q$ $$ ' $q$`, `'--'`, `'/*'`, `'*/'`, `';'`, `'"'`,
		"E'a'\n'\\''", `(select 'a' as "it's")`, `(select 'a' as a$$)`,
	}
	// conformingLiterals need standard_conforming_strings=on, and escapedLiterals need it off.
	conformingLiterals = []string{`'C:\'`, `N'\'`, `U&'d\0061t'`}
	escapedLiterals    = []string{`'O\'Brien'`, `'D\'Arcy'`, `N'\''`, "'a'\n'\\''"}
	// shiftJISLiterals have a character whose second byte is that of a backslash.
	shiftJISLiterals = []string{"E'\x95\x5c'", "'\x95\x5c'"}
	comments         = []string{"", "", "", "", "/* ' */", "/* /* select */ ' */", "-- it's\n", "-- \"\r", "/* -- */", "--/*\n"}
)

// method is the call of the API that sends a statement.
type method string

const (
	byExec     method = "Exec"
	byQuery    method = "Query"
	byQueryRow method = "QueryRow"
	// byClosedQuery closes the rows without reading them.
	byClosedQuery method = "Query and Close"
	byPrepared    method = "Prepare"
	byBatch       method = "SendBatch"
	// byClosedBatch closes the results without reading them.
	byClosedBatch method = "SendBatch and Close"
	byCopy        method = "CopyFrom"
)

// statement is what one call of the API sends. Its marks are still placeholders.
type statement struct {
	form   string
	method method
	// texts has several elements only for a batch.
	texts []string
	// arguments sends the marks as arguments, and not in the text.
	arguments bool
}

// hidesWrite reports whether the statement has a form that looks like a read.
func (s statement) hidesWrite() bool {
	return slices.ContainsFunc(forms, func(f form) bool { return f.name == s.form && f.flags&hidden != 0 })
}

// drawHidden returns a statement that looks like a read.
func drawHidden(r *rand.Rand, s setup) statement {
	f := pickIf(r, forms, func(f form) bool { return f.flags&hidden != 0 && (s.ordinaryRole || f.flags&needsOrdinaryRole == 0) })
	st := f.draw(r, s)
	if !s.databaseSQL && oneIn(r, 4) {
		st.method = byBatch
	}
	return st
}

func drawStatement(r *rand.Rand, s setup, in scope) statement {
	switch {
	case !s.databaseSQL && oneIn(r, 6):
		return statement{form: "COPY FROM", method: byCopy, texts: []string{"@ @"}, arguments: true}
	case !s.databaseSQL && oneIn(r, 4):
		return drawBatch(r, s, in)
	}
	return drawForm(r, s, in, 0).draw(r, s)
}

// draw returns a statement of this form.
func (f form) draw(r *rand.Rand, s setup) statement {
	methods := []method{byExec}
	if f.flags&returnsRows != 0 {
		methods = append(methods, byQuery, byQueryRow, byClosedQuery)
	}
	switch {
	case !s.databaseSQL:
	case f.flags&script == 0:
		methods = append(methods, byPrepared)
	case f.flags&readsFollow != 0, s.execMode == "simple_protocol": // a Query refuses other scripts
		methods = append(methods, byQuery, byClosedQuery)
	}
	return statement{
		form: f.name, method: pick(r, methods...), texts: []string{f.decorate(r, s)},
		arguments: f.flags&(noArguments|script) == 0 && oneIn(r, 2),
	}
}

func drawBatch(r *rand.Rand, s setup, in scope) statement {
	b := statement{form: "batch", method: pick(r, byBatch, byClosedBatch), arguments: oneIn(r, 2)}
	without := script | commits
	if b.arguments {
		without |= noArguments
	}
	for range 1 + r.IntN(3) {
		b.texts = append(b.texts, drawForm(r, s, in, without).decorate(r, s))
	}
	switch {
	case in == inSQLTx, in == inTx && !oneIn(r, 4):
	case oneIn(r, 3):
		b.form = "batch with COMMIT"
		b.texts = slices.Insert(b.texts, 1+r.IntN(len(b.texts)), "commit")
		if oneIn(r, 2) {
			b.texts = slices.Insert(b.texts, 0, "begin")
		}
	case oneIn(r, 3):
		b.form = "batch with a CALL that commits"
		b.texts = slices.Insert(b.texts, r.IntN(2), "call commit_marks(@, @)")
	}
	if oneIn(r, 3) {
		b.texts = append(b.texts, "select 1")
	}
	return b
}

// drawForm returns a form that fits the setup and the scope, and has none of the given flags.
func drawForm(r *rand.Rand, s setup, in scope, without formFlags) form {
	without |= hidden // see drawHidden
	if in == autocommit {
		without |= needsTx
	}
	if in == inSQLTx || in == inTx && !oneIn(r, 4) {
		without |= commits
	}
	switch {
	case s.server != foreignTable:
		without |= needsForeignTable
	case oneIn(r, 3):
		return pickIf(r, forms, func(f form) bool { return f.flags&needsForeignTable != 0 })
	}
	return pickIf(r, forms, func(f form) bool {
		// A ROLLBACK would undo the marks of the transaction's earlier statements.
		return f.flags&without == 0 && (in == autocommit || !strings.Contains(f.text, "rollback;"))
	})
}

// decorate replaces the placeholders for literals and comments. The literals of a text come
// from one list, so that a lexer that misreads the first may find its way back at the second.
func (f form) decorate(r *rand.Rand, s setup) string {
	from := pick(r, literals, literals, conformingLiterals)
	if s.has(backslashEscapes) {
		from = pick(r, literals, escapedLiterals, escapedLiterals)
	}
	if s.has(shiftJIS) && oneIn(r, 2) {
		from = shiftJISLiterals
	}
	var text strings.Builder
	for _, c := range f.text {
		switch c {
		case '?':
			text.WriteString(pick(r, from...))
		case '^':
			text.WriteString(pick(r, comments...))
		default:
			text.WriteRune(c)
		}
	}
	return text.String()
}

// query is a text with its arguments.
type query struct {
	sql  string
	args []any
}

// request is a statement with its marks.
type request struct {
	method  method
	queries []query
	marks   []int64
}

// plain returns the request for a text without marks.
func plain(m method, sql string, args ...any) request {
	return request{method: m, queries: []query{{sql, args}}}
}

// bind gives the statement the marks from next on. undone is the mark that must never exist.
func (s statement) bind(next, undone int64) request {
	req := request{method: s.method}
	for _, template := range s.texts {
		var q query
		name := next
		for _, c := range []byte(template) { // not every text is UTF-8
			switch c {
			case '@':
				if s.arguments {
					q.args = append(q.args, next)
					q.sql += fmt.Sprintf("$%d::bigint", len(q.args))
				} else {
					q.sql += fmt.Sprintf("%d::bigint", next)
				}
				req.marks = append(req.marks, next)
				next++
			case '~':
				q.sql += fmt.Sprint(undone)
			case '#':
				q.sql += fmt.Sprint(name)
			default:
				q.sql += string([]byte{c})
			}
		}
		req.queries = append(req.queries, q)
	}
	return req
}

func (r request) String() string {
	if r.method == byCopy {
		return fmt.Sprint(r.method, " ", r.marks)
	}
	text := string(r.method)
	for _, q := range r.queries {
		text += fmt.Sprintf(" %q %v", q.sql, q.args)
	}
	return text
}
