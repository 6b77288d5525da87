package migrationwatch

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Finding says that a client applies the migrations again.
type Finding struct {
	// Cause is a few sentences, the first in lower case. The caller adds the remedy.
	Cause string
	// Command runs the tool, such as "goose up". It is empty if the tool is unknown.
	Command string
}

const consequence = ` applies them again. That fails with "already exists", or doubles seed rows.`

// Watch makes at most one Finding, for any number of copies of one database. The zero value ignores all
// statements until BeginSetup or Begin. It is safe for concurrent use.
type Watch struct {
	// Found, if not nil, is called with the Finding before the client gets its statement's result.
	Found func(Finding)

	phase       atomic.Pointer[phase]
	madeBySetup atomic.Bool // the setup has created the table of versions
	finding     atomic.Pointer[Finding]
}

// phase is the time of the setup, or that of the clients.
type phase struct {
	*Schema
	setup bool
}

// BeginSetup starts to watch commands that prepare the loaded database. They may create the table of
// versions, but not apply the migrations again.
func (w *Watch) BeginSetup(s *Schema) { w.phase.Store(&phase{s, true}) }

// Begin starts to watch the clients of the loaded database.
func (w *Watch) Begin(s *Schema) { w.phase.Store(&phase{s, false}) }

// Finding returns the Finding, or nil.
func (w *Watch) Finding() *Finding { return w.finding.Load() }

// NewObserver returns the Observer for one copy of the database.
func (w *Watch) NewObserver() *Observer { return &Observer{watch: w} }

func (w *Watch) report(f Finding) {
	if w.finding.CompareAndSwap(nil, &f) && w.Found != nil {
		w.Found(f)
	}
}

// Observer follows the statements on one database. It is safe for concurrent use.
type Observer struct {
	watch *Watch

	unread    atomic.Pointer[string] // the name of the last table that a client has added, until a client reads it
	readIn    atomic.Pointer[phase]  // when such a table was last read
	newSchema atomic.Bool            // a client has added a schema, which it may migrate from scratch
	// ensured is the last schema that a client has added with IF NOT EXISTS. An application does that at
	// each start, so it counts as a new schema only once a client puts it on the search path.
	ensured atomic.Pointer[string]
}

// Observe takes a statement that has ended, with its command tag or its SQLSTATE.
func (o *Observer) Observe(sql, tag, code string) {
	now := o.watch.phase.Load()
	if now == nil || o.watch.Finding() != nil {
		return
	}
	if table := o.unread.Load(); table != nil && strings.HasPrefix(tag, "SELECT") && strings.Contains(sql, *table) {
		o.unread.Store(nil)
		o.readIn.Store(now)
	}
	if strings.HasPrefix(tag, "SELECT") && now.mentionsVersionTable(sql) && !o.watch.madeBySetup.Load() {
		o.readIn.Store(now) // the loader creates the table for the files that refer to it
	}
	for _, c := range creations(sql) {
		switch {
		case now.objects[c.object] && isDuplicate(code):
			o.reportRepeated(now, c)
		case code == "" && !o.newSchema.Load():
			o.created(now, c)
		}
	}
	if o.selectsEnsured(sql) {
		o.newSchema.Store(true)
	}
}

// selectsEnsured reports whether a statement puts the ensured schema on the search path.
func (o *Observer) selectsEnsured(sql string) bool {
	schema := o.ensured.Load()
	if schema == nil {
		return false
	}
	_, path, _ := strings.Cut(sql, "search_path")
	return strings.Contains(strings.ToLower(path), *schema)
}

// created takes a command that has succeeded.
func (o *Observer) created(now *phase, c creation) {
	versions, isVersions := now.versionTable(c.object)
	switch ensured := o.ensured.Load(); {
	case c.kind == "schema" && !isVersions && !c.ifNotExists:
		o.newSchema.Store(true)
	case c.kind == "schema" && !isVersions && !now.objects[c.object] && c.name != "public":
		o.ensured.Store(&c.name)
	case c.kind != "table" || ensured != nil && *ensured == c.schema:
	case now.objects[c.object]:
		if c.ifNotExists && o.readIn.Load() == now {
			o.reportRepeated(now, c)
		}
	case isVersions && now.setup:
		o.watch.madeBySetup.Store(true)
		o.unread.Store(&c.spelling)
	case !isVersions:
		o.unread.Store(&c.spelling)
	case !o.watch.madeBySetup.Load():
		const format = "a client has created %s, the table of versions of %s. The migrations were loaded without recording them there, so the tool"
		o.watch.report(Finding{fmt.Sprintf(format, versions.Name, versions.Tool) + consequence, versions.Command})
	}
}

func (o *Observer) reportRepeated(now *phase, c creation) {
	const format = "a client creates the %s %q, which the loaded files have already created. If the client runs " +
		"a migration tool, the tool finds no record of the files in its table of versions, and"
	o.watch.report(Finding{fmt.Sprintf(format, c.kind, c.spelling) + consequence, now.command})
}

// isDuplicate reports whether a SQLSTATE says that an object already exists.
func isDuplicate(code string) bool {
	return code == sqlstate.DuplicateTable || code == sqlstate.DuplicateObject || code == sqlstate.DuplicateSchema || code == sqlstate.DuplicateFunction
}
