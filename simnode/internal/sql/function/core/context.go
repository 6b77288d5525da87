package core

import (
	"context"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/advisory"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/netaddr"
	"github.com/anywriter/anywriter/simnode/internal/value/regex"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
	"github.com/anywriter/anywriter/simnode/internal/value/xml"
)

// Context is what functions see of the session and the node. The funcs may be nil
// where nothing is behind them; calling such a function is then 0A000. One
// goroutine uses it at a time.
type Context struct {
	// Ctx ends pg_sleep and whatever else waits. Nil means never.
	Ctx context.Context
	// TxTime is now(), StmtTime statement_timestamp(). Functions read them by TransactionTime and StatementTime.
	TxTime, StmtTime time.Time
	// ClockUse is told of each reading of those two and of Clock. It may be nil.
	ClockUse *datetime.ClockUse
	// Clock is clock_timestamp(). Nil means time.Now.
	Clock                       func() time.Time
	User, SessionUser, Database string
	// SystemUser is the login's method and name, as in "scram-sha-256:app", or "" if it needed no password.
	SystemUser string
	// Path is the search path, Catalog what the statement sees of the database. A
	// nil Catalog is that of a context where no statement runs.
	Path    catalog.Path
	Catalog catalog.Reader
	// Version is version(); "" means the simulator's own text.
	Version string
	// Native runs the functions in the language catalog.Native.
	Native func(f *catalog.Function, args []types.Datum) (types.Datum, error)
	// Roles are those that the cluster was started with.
	Roles []catalog.Role
	// Location is the session's time zone; nil means UTC.
	Location   *time.Location
	Times      types.TimeStyle
	BackendPID uint32
	// Sleep waits for pg_sleep. Nil means a timer.
	Sleep func(ctx context.Context, d time.Duration) error
	// Nextval and the other sequence functions take the sequence's name as SQL writes it.
	Nextval func(ctx context.Context, name string) (int64, error)
	Currval func(name string) (int64, error)
	Lastval func() (int64, error)
	Setval  func(ctx context.Context, name string, value int64, called bool) (int64, error)
	// LastValue gives the last value of a sequence, and whether it was given out.
	LastValue func(s *catalog.Sequence) (last int64, called bool, err error)
	// LiveRows counts the rows of a table or a partition for the statistics.
	LiveRows func(t *catalog.Table) (int64, error)
	// Setting gives a setting's value; SetSetting changes one, only for the
	// transaction if local, and gives the new value.
	Setting    func(name string) (string, bool)
	SetSetting func(name, value string, local bool) (string, error)
	// ResetSetting gives a setting its default. It is set whenever SetSetting is.
	ResetSetting func(name string, local bool) (string, error)
	// Settings lists what SHOW ALL does.
	Settings func() []Setting
	// Activities lists the sessions of the node.
	Activities func() []Activity
	// Statements and Cursors list those of the session, by name.
	Statements func() []Statement
	Cursors    func() []Cursor
	// Describe tells what an expression is that a catalog keeps.
	Describe func(k Kept) (Expression, error)
	// Definition writes the query of a view as PostgreSQL would, "" if there is none.
	Definition func(view uint32, pretty bool) (string, error)
	// Writable is analyze.Writable. It may be nil.
	Writable func(view *catalog.Table, column int, triggers bool) int32
	// Notify is pg_notify(), Listening pg_listening_channels().
	Notify    func(channel, payload string) error
	Listening func() []string
	// Backend is nil outside a session.
	Backend Backend
	// Notice takes NOTICE and WARNING messages. Nil drops them.
	Notice func(*sqlerr.Error)
	// Advisory are the session's advisory locks. Each wait for one ends after LockTimeout,
	// 0 for never.
	Advisory    *advisory.Session
	LockTimeout time.Duration
	// Rand is random()'s source and gen_random_uuid()'s. Nil means a source of
	// the process's own.
	Rand *rand.Rand
	// seeded takes its place for random() after setseed().
	seeded *xoroshiro
	// UUIDTime is the timestamp of the latest uuidv7(), in 1/4096 ms.
	UUIDTime int64
	// Memory counts what the statement holds. Nil means no limit.
	Memory *memory.Budget
	// TriggerDepth is pg_trigger_depth().
	TriggerDepth int32
	// Event is what the innermost event trigger that runs was called for, nil outside of one.
	Event *Event
	// CatalogRows is package pgcatalog's cache for the session.
	CatalogRows any
	// Patterns has the regular expressions that were used.
	Patterns regex.Cache
	// Values says how values are read and written in the statement that runs.
	Values types.Env
	// Call and CallRows run functions that users made. Package define sets them.
	Call     func(f *catalog.Function, args []types.Datum, call Call) (types.Datum, error)
	CallRows func(f *catalog.Function, args []types.Datum, call Call) iter.Seq2[types.Datum, error]
}

// Event is an occasion for event triggers.
type Event struct {
	Name, Tag string // TG_EVENT and TG_TAG
	// Commands and Dropped return the rows of pg_event_trigger_ddl_commands() and
	// pg_event_trigger_dropped_objects(). Each is nil where its function may not be called.
	Commands, Dropped func() ([]types.Row, error)
}

// Setting is a setting of the session.
type Setting struct{ Name, Value, Description string }

// Statement is a row of pg_prepared_statements.
type Statement struct {
	Name, Text string
	Made       time.Time
	Params     []types.OID
	Results    []types.OID // nil if it returns no rows
	FromSQL    bool        // made by PREPARE
}

// Cursor is a row of pg_cursors.
type Cursor struct {
	Name, Text           string
	Made                 time.Time
	Hold, Binary, Scroll bool
}

// Activity is what a session does. Times are zero where there is none.
type Activity struct {
	PID, DatabaseOID                    uint32
	User, Database, Application         string
	Began, TxBegan, QueryBegan, Changed time.Time
	State, Query                        string // as in pg_stat_activity
	Transaction                         uint64 // Transaction is the transaction's number, or 0
	Transactions                        uint32 // how many it has begun
}

// Kept is an expression that a catalog keeps.
type Kept struct {
	SQL   string
	Table uint32 // whose columns it can name, 0 for none
	// To is the type that a default must have, 0 for any other expression.
	To     types.OID
	TypMod int32
	// Value is the type of VALUE in the constraint of a domain, 0 for any other.
	Value   types.OID
	Pretty  bool // without the parentheses that SQL doesn't need
	Trigger bool // Trigger is set if the expression reads the rows old and new
	// Policy replaces SQL with the only target of a stored query over the table.
	Policy *catalog.View
	// Body replaces SQL with the SQL-standard body of a function.
	Body *catalog.Function
}

// Expression is what there is to know of an expression that a catalog keeps.
type Expression struct {
	// SyntaxCall marks the call of a function in the words that SQL has for it, such as AT TIME ZONE.
	SyntaxCall bool
	SQL        string // as PostgreSQL writes it
	Name       string // what a column of it is called, "" for nothing that fits
	Type       types.OID
	TypMod     int32
	Columns    []int // positions of the columns that it reads
	// Targets describes each target of a stored query. Only a plain column has Columns.
	Targets []Expression
}

// Classes finds relations for regclass, as r sees the database.
func (c *Context) Classes(r catalog.Reader) catalog.Classes {
	return catalog.Classes{Reader: r, Path: c.Path, Database: c.Database, Roles: c.Roles}
}

func (c *Context) context() context.Context {
	if c == nil || c.Ctx == nil {
		return context.Background()
	}
	return c.Ctx
}

func (c *Context) location() *time.Location {
	if c == nil || c.Location == nil {
		return time.UTC
	}
	return c.Location
}

// TransactionTime is now().
func (c *Context) TransactionTime() time.Time {
	c.ClockUse.Note()
	return c.TxTime
}

// StatementTime is statement_timestamp().
func (c *Context) StatementTime() time.Time {
	c.ClockUse.Note()
	return c.StmtTime
}

// Now is clock_timestamp().
func (c *Context) Now() time.Time {
	c.ClockUse.Note()
	if c.Clock == nil {
		return time.Now()
	}
	return c.Clock()
}

// Uint64 gives 64 random bits.
func (c *Context) Uint64() uint64 {
	if c.Rand == nil {
		return rand.Uint64()
	}
	return c.Rand.Uint64()
}

// Wait waits, or ends early with the error of the context.
func (c *Context) Wait(d time.Duration) error {
	if c.Sleep != nil {
		return c.Sleep(c.context(), d)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-c.context().Done():
		return context.Cause(c.context())
	}
}

// text is the value as the type's output function writes it.
func (c *Context) text(d types.Datum) string {
	env := types.Env{Location: c.location()}
	if c != nil {
		env.Times = c.Times
	}
	return types.FormatTextIn(types.TypeOf(d), d, env)
}

// castText is the value as a cast to text writes it, which differs from the
// output function for booleans only.
func (c *Context) castText(d types.Datum) string {
	if b, ok := d.(bool); ok {
		if b {
			return "true"
		}
		return "false"
	}
	if content, ok := d.(xml.Text); ok {
		return string(content) // with its declaration
	}
	if address, ok := d.(netaddr.Inet); ok {
		address.CIDR = true // always with the length
		d = address
	}
	return c.text(d)
}

func absent(name string) error { return sqlerr.Unsupported("function " + name + " here") }

// Backend is a session among the others of its cluster.
type Backend interface {
	// TransactionNumber numbers the transaction, in the order in which the cluster's transactions
	// ask for it. Without assign it is 0 for one that has no number and has written nothing.
	TransactionNumber(assign bool) uint64
	// TransactionAt returns the number of the transaction that has committed at an LSN.
	TransactionAt(lsn uint64) uint64
	// TransactionSnapshot says which numbers have ended for the running statement.
	TransactionSnapshot() sysid.Snapshot
	// TransactionStatus is pg_xact_status, "" for a number that isn't given out yet.
	TransactionStatus(number uint64) string
	// Applied is the LSN of the last record that the node has applied.
	Applied() uint64
	// Claims lists the locks that the node knows of.
	Claims() []lock.Claim
	// Signal cancels the statement of one of the node's sessions, or ends that session.
	Signal(pid int32, terminate bool) (found bool)
}
