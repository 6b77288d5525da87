package define

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/event"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/routine"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// eventTrigger creates, enables or disables an event trigger.
func (c *command) eventTrigger(n *ast.EventTrigger) error {
	if n.Verb == "CREATE" {
		return c.createEventTrigger(n)
	}
	o := ast.Object{Kind: ast.ObjectEventTrigger, Name: n.Name}
	rel, err := c.findEntry(&o)
	if err != nil {
		return err
	}
	e := *rel.Entry
	e.Options = catalog.SetOption(e.Options, "enabled="+string(n.Enabled))
	return c.storeEntry(&e)
}

func (c *command) createEventTrigger(n *ast.EventTrigger) (err error) {
	e := catalog.FindEntry(c.Tx, catalog.ClassEventTrigger, "", n.Name)
	if e.Tags, err = event.Filter(n); err != nil {
		return err
	}
	if e.OID != 0 {
		return duplicateEntry(e)
	}
	f, err := c.routine(&ast.Object{Kind: ast.ObjectFunction, Schema: n.Function.Schema, Name: n.Function.Name, HasArgs: true})
	builtIn := slices.ContainsFunc(pgdata.ProcsNamed(n.Function.Name), func(p *pgdata.Proc) bool { return len(p.Args) == 0 })
	if err != nil && !builtIn {
		return err
	}
	if err != nil || f.Result != eventTriggerOID {
		return sqlerr.New("42P17", "function %s must return type event_trigger", n.Function.Name)
	}
	if used := catalog.FindEntry(c.Tx, catalog.ClassEventsUsed, ""); used.OID == 0 {
		if err := c.storeEntry(used); err != nil {
			return err
		}
	}
	e.Owner, e.OIDs, e.Options = c.Env.User, []uint32{f.OID}, []string{"event=" + n.Event, "enabled=" + string(n.Enabled)}
	return c.storeEntry(e)
}

// withEvents runs a command between its event triggers.
func (c *command) withEvents(n ast.Definition, run func(*command) error) error {
	if !event.Fires(n) {
		return run(c)
	}
	triggers := catalog.EventTriggers(c.Tx)
	if triggers == nil || eventTriggersAreOff(c.Env) {
		return run(c)
	}
	if x, ok := n.(*ast.CreateExtension); ok && catalog.FindExtension(c.Tx, x.Name) == nil && event.WatchesScripts(triggers, c.Env.Replica) {
		return sqlerr.Unsupported("CREATE EXTENSION while an event trigger would fire for the commands of its script")
	}
	start := &core.Event{Name: event.Start, Tag: n.Tag()}
	if !event.Collects(triggers) {
		return c.fireBefore(start, run)
	}
	start.Commands = func() ([]types.Row, error) { return nil, nil }
	change := &event.Change{Node: n, Session: &c.Env.Context}
	err := c.fireBefore(start, func(c *command) error {
		change.Before, change.Path, change.Subject = c.Tx.Relations(), c.Env.Path, c.subject(n)
		c.change = change
		return run(c)
	})
	if err != nil {
		return err
	}
	c.Tx.NextCommand()
	if change.After = c.Tx.Relations(); change.Subject == (pgcatalog.Place{}) {
		change.Subject = c.subject(n)
	}
	if event.Due(triggers, event.Drop, n.Tag(), c.Env.Replica) != nil && change.Drops() {
		if err := c.fire(&core.Event{Name: event.Drop, Tag: n.Tag(), Commands: change.Commands, Dropped: change.Dropped}); err != nil {
			return err
		}
	}
	return c.fire(&core.Event{Name: event.End, Tag: n.Tag(), Commands: change.Commands})
}

func eventTriggersAreOff(env *dml.Env) bool {
	if env.Setting == nil {
		return false
	}
	on, _ := env.Setting("event_triggers")
	return on == "off"
}

func (c *command) fireBefore(e *core.Event, run func(*command) error) error {
	if err := c.fire(e); err != nil {
		return err
	}
	return run(c)
}

// fire calls the triggers of an event. Each sees what the one before has done.
func (c *command) fire(e *core.Event) error {
	for _, g := range event.Due(catalog.EventTriggers(c.Tx), e.Name, e.Tag, c.Env.Replica) {
		f, ok := catalog.FunctionByOID(c.Tx, g.OIDs[0])
		if !ok {
			return sqlerr.New("42883", "function with OID %d does not exist", g.OIDs[0])
		}
		if err := routine.FireEvent(c.Env, f, e); err != nil {
			return err
		}
		c.fired = true
		c.Tx.NextCommand()
	}
	return nil
}

// subject finds the object that a command alters or replaces. It returns the zero place if there
// is none, and leaves errors to the command.
func (c *command) subject(n ast.Definition) (none pgcatalog.Place) {
	o := event.Named(n)
	switch {
	case o.Kind == "":
		return none
	case isRoutine(o.Kind):
		f, err := c.routine(&o)
		if err != nil {
			return none
		}
		found := c.routineObject(f)
		return pgcatalog.Place{Of: found.oid, Part: found.part}
	}
	part := ""
	if o.Part != "" {
		part = cmp.Or(map[ast.ObjectKind]string{ast.ObjectAttribute: "column"}[o.Kind], string(o.Kind)) + " " + o.Part
	}
	if o.Domain || o.Kind == ast.ObjectAttribute {
		o.Kind = ast.ObjectType
	}
	if _, creates := n.(*ast.CreateView); creates && o.Schema == "" {
		o.Schema = c.Env.Path.Creation(c.Tx)
	}
	rel, ok := c.Env.Path.Lookup(c.Tx, o.Schema, o.Name)
	if !ok || !slices.Contains([]ast.ObjectKind{ast.ObjectTable, ast.ObjectIndex}, o.Kind) { // ALTER TABLE takes every kind
		var err error
		if rel, err = c.find(&o); err != nil {
			return none
		}
	}
	if rel.Kind == catalog.KindIndex {
		return pgcatalog.Place{Of: rel.IndexOf, Part: "index " + rel.Name}
	}
	return pgcatalog.Place{Of: rel.OID, Part: part}
}
