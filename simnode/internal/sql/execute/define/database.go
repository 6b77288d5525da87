package define

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// The commands on databases check in PostgreSQL's order, privileges among the rest.

func (c *command) createDatabase(n *ast.CreateDatabase) error {
	if err := c.alone(n); err != nil {
		return err
	}
	e := &catalog.Entry{Class: catalog.ClassDatabase, Name: n.Name}
	given, err := databaseOptions(e, n.Options, "owner", "template", "strategy", "encoding", "locale", "lc_collate", "lc_ctype",
		"locale_provider", "icu_locale", "collation_version", "location", "oid")
	if err != nil {
		return err
	}
	e.Owner = cmp.Or(given["owner"], c.Env.User)
	if err := c.mayOwnDatabase(e.Owner); err != nil {
		return err
	}
	if err := c.reserve(n.Name); err != nil {
		return err
	}
	name := cmp.Or(given["template"], catalog.DefaultTemplate)
	if _, err := c.template(name); err != nil {
		return err
	}
	if err := cmp.Or(checkStrategy(given["strategy"]), c.freeDatabaseName(n.Name)); err != nil {
		return err
	}
	if err := c.vacate("source database", name, nil); err != nil {
		return err
	}
	template, err := c.template(name) // as the last session has left it
	if err != nil {
		return err
	}
	e.ServerVersion = template.ServerVersion
	if err := c.storeEntry(e); err != nil {
		return err
	}
	return c.Tx.CopyDatabase(c.Ctx, template.OID, e.OID, func(rel *catalog.Relation) (err error) {
		switch {
		case rel.HasRows():
			rel.Table.Storage, err = c.NextOID()
		case rel.Sequence != nil:
			c.Env.Sequences.Fork(template.OID, rel.Sequence)
		}
		return err
	})
}

// alone is 25001 unless a command has a transaction of its own.
func (c *command) alone(n ast.Definition) error {
	switch {
	case c.Env.Host != nil && c.Env.Host.InBlock():
		return sqlerr.New("25001", "%s cannot run inside a transaction block", n.Tag())
	case c.Tx.Visibility.Nested():
		return sqlerr.New("25001", "%s cannot be executed from a function", n.Tag())
	}
	return nil
}

// mayOwnDatabase checks that the user may create a database for a role.
func (c *command) mayOwnDatabase(owner string) error {
	if _, err := c.FindRole(owner); err != nil {
		return err
	}
	g := &guard{command: c, user: c.User()}
	if g.user != nil {
		g.unless(g.user.CreateDB, "permission denied to create database")
		g.member(ast.Role{Name: owner})
	}
	return g.err
}

// template finds a database that the user may copy.
func (c *command) template(name string) (*catalog.Entry, error) {
	e, err := catalog.FindDatabase(c.Tx, name)
	switch {
	case err != nil:
		return nil, sqlerr.New("3D000", "template database \"%s\" does not exist", name)
	case !e.IsTemplate() && !c.User().Owns(privilege.OnDatabase(e)):
		return nil, sqlerr.New("42501", "permission denied to copy database \"%s\"", name)
	}
	return e, nil
}

// checkStrategy takes both ways in which PostgreSQL copies files, since the result is the same.
func checkStrategy(name string) error {
	if slices.Contains([]string{"", "wal_log", "file_copy"}, strings.ToLower(name)) {
		return nil
	}
	return sqlerr.New("22023", "invalid create database strategy \"%s\"", name).WithHint("Valid strategies are \"wal_log\", and \"file_copy\".")
}

func (c *command) freeDatabaseName(name string) error {
	if _, err := catalog.FindDatabase(c.Tx, name); err == nil {
		return sqlerr.New("42P04", "database \"%s\" already exists", name)
	}
	return nil
}

// fixedOptions has the options in which all databases are alike, with the values that say so: their
// letters and digits, in lower case.
var fixedOptions = map[string][]string{
	"encoding": {"utf8", "unicode", "6"}, "locale": {"enusutf8"}, "lc_collate": {"enusutf8"}, "lc_ctype": {"enusutf8"},
	"locale_provider": {"libc"}, "tablespace": {"pgdefault"}, "icu_locale": nil, "collation_version": nil, "location": nil, "oid": nil,
}

// databaseOptions notes in e the options that a database keeps, and returns the values of all. more
// are those that the command has beside the ones of ALTER DATABASE.
func databaseOptions(e *catalog.Entry, options []ast.Option, more ...string) (map[string]string, error) {
	given, kept := map[string]string{}, []string{catalog.OptionTemplate, catalog.OptionConnections, catalog.OptionLimit}
	for _, o := range options {
		if _, twice := given[o.Name]; twice {
			return nil, sqlerr.New("42601", "conflicting or redundant options").At(o.Position())
		}
		given[o.Name] = o.Value
		values, fixed := fixedOptions[o.Name]
		switch {
		case o.Name != "tablespace" && !slices.Contains(kept, o.Name) && !slices.Contains(more, o.Name):
			return nil, sqlerr.New("42601", "option \"%s\" not recognized", o.Name).ForOption("CREATE DATABASE", o.Name).At(o.Position())
		case fixed && o.Given && !slices.Contains(values, strings.Map(lowerAlphanumeric, o.Value)):
			return nil, sqlerr.Unsupported("a database with "+strings.ToUpper(o.Name)+" '"+o.Value+"'").
				ForOption("CREATE DATABASE", o.Name+" "+strings.ToLower(o.Value)).At(o.Position())
		case slices.Contains(kept, o.Name):
			option, err := keptOption(o)
			if err != nil {
				return nil, err
			}
			e.Options = catalog.SetOption(e.Options, option)
		}
	}
	return given, nil
}

func lowerAlphanumeric(r rune) rune {
	if unicode.IsLetter(r) || unicode.IsDigit(r) {
		return unicode.ToLower(r)
	}
	return -1
}

// keptOption checks a value, and returns the option as catalog.SetOption takes it.
func keptOption(o ast.Option) (string, error) {
	if !o.Given {
		return o.Name, nil
	}
	if o.Name == catalog.OptionLimit {
		switch n, err := strconv.ParseInt(o.Value, 10, 32); {
		case err != nil || !o.Number:
			return "", sqlerr.New("42601", "%s requires an integer value", o.Name)
		case n < -1:
			return "", sqlerr.New("22023", "invalid connection limit: %d", n)
		}
		return o.Name + "=" + o.Value, nil
	}
	switch word := strings.ToLower(o.Value); {
	case word == "true" || word == "on" || o.Number && word == "1":
		return o.Name + "=true", nil
	case word == "false" || word == "off" || o.Number && word == "0":
		return o.Name + "=false", nil
	}
	return "", sqlerr.New("42601", "%s requires a Boolean value", o.Name)
}

// ownDatabase finds a database for a command that only its owner may give.
func (c *command) ownDatabase(name string) (*catalog.Entry, error) {
	e, err := catalog.FindDatabase(c.Tx, name)
	if err != nil {
		return nil, err
	}
	return e, c.User().RequireOwner(privilege.OnDatabase(e))
}

// changeDatabase changes what only the owner of a database may.
func (c *command) changeDatabase(name string, change func(*catalog.Entry)) error {
	e, err := c.ownDatabase(name)
	if err != nil {
		return err
	}
	change(e)
	return c.storeEntry(e)
}

func (c *command) alterDatabase(n *ast.AlterDatabase) error {
	e, err := c.ownDatabase(n.Name)
	if err != nil {
		return err
	}
	given, err := databaseOptions(e, n.Options)
	if err != nil {
		return err
	}
	if _, set := given[catalog.OptionConnections]; set && !e.AllowsConnections() && n.Name == c.Env.Database {
		return sqlerr.New("22023", "cannot disallow connections for current database")
	}
	return c.storeEntry(e)
}

func (c *command) renameDatabase(name, to string) error {
	check := func() (*catalog.Entry, error) {
		e, err := c.ownDatabase(name)
		if user := c.User(); err == nil && user != nil && !user.CreateDB {
			err = sqlerr.New("42501", "permission denied to rename database")
		}
		if err = cmp.Or(err, c.freeDatabaseName(to)); err == nil && name == c.Env.Database {
			err = sqlerr.New("0A000", "current database cannot be renamed")
		}
		return e, err
	}
	e, err := c.emptied(check, nil, name, to)
	if err != nil {
		return err
	}
	e.Name = to
	return c.storeEntry(e)
}

func (c *command) dropDatabase(n *ast.DropDatabase) error {
	if err := c.alone(n); err != nil {
		return err
	}
	check := func() (*catalog.Entry, error) {
		switch e, err := c.ownDatabase(n.Name); {
		case err != nil:
			return nil, err
		case e.IsTemplate():
			return nil, sqlerr.New("42809", "cannot drop a template database")
		case n.Name == c.Env.Database:
			return nil, sqlerr.New("55006", "cannot drop the currently open database")
		default:
			return e, nil
		}
	}
	var mayEnd func(string) error
	if n.Force {
		mayEnd = c.mayEndSession
	}
	e, err := c.emptied(check, mayEnd, n.Name)
	if n.IfExists && sqlerr.HasCode(err, "3D000") {
		c.Env.Tell(sqlerr.New("00000", "database \"%s\" does not exist, skipping", n.Name))
		return nil
	}
	if err != nil {
		return err
	}
	for _, rel := range c.Tx.Relations() {
		if s := rel.Entry; s != nil && s.Class == catalog.ClassSettings && s.OIDs[0] == e.OID {
			if err := c.Tx.DropRelation(c.Ctx, s.OID); err != nil {
				return err
			}
		}
	}
	return c.Tx.DropDatabase(c.Ctx, e.OID)
}

// mayEndSession is 42501 unless FORCE may end a session of a role.
func (c *command) mayEndSession(role string) error {
	switch user := c.User(); {
	case user == nil:
	case privilege.Of(c.Tx, role) == nil:
		return sqlerr.New("42501", "must be a superuser to terminate superuser process")
	case !user.Owns(privilege.Object{Owner: role}) && !user.MaySignal():
		return sqlerr.New("42501", "must be a member of the role whose process is being terminated or member of pg_signal_backend")
	}
	return nil
}

// emptied reserves some names, and returns the database of the first when it has no sessions. check
// finds it, before the wait and after it.
func (c *command) emptied(check func() (*catalog.Entry, error), mayEnd func(string) error, names ...string) (*catalog.Entry, error) {
	if err := c.reserve(names...); err != nil {
		return nil, err
	}
	if _, err := check(); err != nil {
		return nil, err
	}
	if err := c.vacate("database", names[0], mayEnd); err != nil {
		return nil, err
	}
	return check()
}

func (c *command) reserve(names ...string) error {
	if c.Env.Host == nil {
		return sqlerr.Unsupported("a command on databases outside a session")
	}
	return c.Env.Host.ReserveDatabases(c.Ctx, names)
}

// vacate is 55006 if other sessions stay in a database.
func (c *command) vacate(what, name string, mayEnd func(string) error) error {
	others, err := c.Env.Host.VacateDatabase(c.Ctx, name, mayEnd)
	if err != nil || others == 0 {
		return err
	}
	busy := sqlerr.New("55006", "%s \"%s\" is being accessed by other users", what, name)
	if others == 1 {
		return busy.WithDetail("There is 1 other session using the database.")
	}
	return busy.WithDetail("There are %d other sessions using the database.", others)
}

// everywhere calls f with the shared descriptors and those of every database, while the transaction
// is in that database. Shared ones come with the session's own.
func (c *command) everywhere(f func(in *catalog.Entry, rel *catalog.Relation) error) error {
	own := c.Tx.Database()
	for _, d := range catalog.Databases(c.Tx) {
		err := c.Tx.Visit(d.OID, func() error {
			for _, rel := range c.Tx.Relations() {
				if rel.Database == catalog.Shared && d != own {
					continue
				}
				if err := f(d, rel); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
