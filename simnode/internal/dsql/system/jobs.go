package system

import (
	"encoding/base32"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/dsql/dialect"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The values of sys.jobs.status, job_type and class_id.
const (
	submitted  = "submitted"
	processing = "processing"
	completed  = "completed"
	failed     = "failed"

	indexBuild = "INDEX_BUILD"
	validation = "VALIDATE_CONSTRAINT"

	pgClassOID      = 1259
	pgConstraintOID = 2606
)

const (
	// retention is how long sys.jobs shows a finished job.
	retention = 30 * time.Minute
	// queueTime is how long a held job shows as submitted rather than processing. A test that looks at
	// once sees the first even on a busy machine.
	queueTime = 10 * time.Second
)

// idEncoding writes the 16 bytes of a job's ID as 26 characters.
var idEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// job is a row of sys.jobs. An entry of the catalog keeps it as JSON.
type job struct {
	ID      string    `json:"job_id"`
	Status  string    `json:"status"`
	Details string    `json:"details,omitempty"`
	Type    string    `json:"job_type"`
	Class   uint32    `json:"class_id"`
	Object  uint32    `json:"object_id"`
	Name    string    `json:"object_name"`
	Started time.Time `json:"start_time"`
	Updated time.Time `json:"update_time"`
	Table   uint32    `json:"table"` // that has the index or the constraint
}

// jobOf decodes an entry, nil for one that doesn't exist.
func jobOf(e *catalog.Entry) (j *job) {
	if e.OID != 0 {
		_ = json.Unmarshal([]byte(e.Options[0]), &j) // store has written it
	}
	return j
}

func (j *job) store(c *relation.Command) error {
	text, err := json.Marshal(j)
	if err != nil {
		return err
	}
	e := catalog.FindEntry(c.Tx, catalog.ClassJob, "", j.ID)
	e.Options = []string{string(text)}
	if e.OID != 0 {
		return c.Tx.ReplaceRelation(c.Ctx, e.Relation())
	}
	if e.OID, err = c.NextOID(); err != nil {
		return err
	}
	return c.Tx.CreateRelation(c.Ctx, e.Relation())
}

// expired reports whether the job is no longer shown. Its entry stays: dropping it would make
// unrelated transactions conflict.
func (j *job) expired(now time.Time) bool {
	return j.Status != submitted && now.Sub(j.Updated) >= retention
}

// listJobs returns the rows of sys.jobs.
func listJobs(r catalog.Reader, now time.Time) []*job {
	out := []*job{}
	for _, e := range entries(r, catalog.ClassJob) {
		j := jobOf(e)
		if j.expired(now) {
			continue
		}
		if j.Status == submitted && now.Sub(j.Started) >= queueTime {
			j.Status, j.Updated = processing, j.Started.Add(queueTime)
		}
		out = append(out, j)
	}
	return out
}

// async returns the program of a statement with ASYNC. If submit returns no job, as it may with
// IF EXISTS or IF NOT EXISTS, the statement has no row.
func (s *System) async(p session.Program, submit func(*relation.Command) (*job, error)) session.Program {
	columns := []session.Column{{Name: "job_id", Type: types.Text, TypMod: types.NoTypmod}}
	var id string // of the last run; a program belongs to one session
	return &command{Program: p, columns: columns, run: func(c *relation.Command) (types.Row, error) {
		j, err := submit(c)
		if j == nil || err != nil {
			return nil, err
		}
		if !c.Env.Rerun {
			id = idEncoding.EncodeToString(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, c.Env.Uint64()), c.Env.Uint64()))
		}
		j.ID, j.Status, j.Started = id, submitted, s.now().UTC().Truncate(time.Microsecond)
		j.Updated = j.Started
		if s.enqueueIfHeld(j.Started) {
			return types.Row{j.ID}, j.store(c)
		}
		return types.Row{j.ID}, j.finish(c, j.Started)
	}}
}

// submitIndex makes an invalid index, and returns the job that builds it.
func submitIndex(c *relation.Command, p session.Program, n *ast.CreateIndex) (*job, error) {
	before, _ := c.Env.Path.Lookup(c.Tx, n.Table.Schema, n.Table.Name)
	if err := runIn(c, p); err != nil {
		return nil, err
	}
	t, err := c.FindTable(n.Table)
	if err != nil {
		return nil, err
	}
	for _, ix := range t.Indexes {
		if before.Table.Index(ix.OID) == nil {
			return &job{Type: indexBuild, Class: pgClassOID, Object: ix.OID, Name: t.Schema + "." + ix.Name, Table: t.OID}, nil
		}
	}
	return nil, nil
}

// submitValidation returns the job that validates a constraint.
func submitValidation(c *relation.Command, p session.Program, n *ast.AlterTable) (*job, error) {
	if len(n.Commands) != 1 || n.Commands[0].Action != ast.ValidateConstraint {
		return nil, sqlerr.New("0A000", "ALTER TABLE ASYNC supports only one VALIDATE CONSTRAINT")
	}
	// A trial run checks names and privileges. What it finds in the rows is left to the job.
	mark := c.Tx.Savepoint()
	err := runIn(c, p)
	c.Tx.RollbackTo(mark)
	if c.Tag = n.Tag(); err != nil && rowError(err) == nil {
		return nil, err
	}
	rel, ok := c.Env.Path.Lookup(c.Tx, n.Table.Schema, n.Table.Name)
	if !ok {
		return nil, nil
	}
	for oid, name := range constraintNames(rel.Table) {
		if name == n.Commands[0].Name {
			return &job{Type: validation, Class: pgConstraintOID, Object: oid, Name: rel.Schema + "." + name, Table: rel.OID}, nil
		}
	}
	return nil, nil
}

// constraintNames returns those of a table's checks and foreign keys, by OID.
func constraintNames(t *catalog.Table) map[uint32]string {
	names := map[uint32]string{}
	for _, check := range t.Checks {
		names[check.OID] = check.Name
	}
	for _, key := range t.ForeignKeys {
		names[key.OID] = key.Name
	}
	return names
}

// rowError returns err if the values of a row have caused it, and otherwise nil.
func rowError(err error) (e *sqlerr.Error) {
	if errors.As(err, &e) && slices.Contains([]string{"22", "23", "54"}, e.Code[:2]) {
		return e
	}
	return nil
}

// finish does the job's work and stores its outcome. After an error the job can run again.
func (j *job) finish(c *relation.Command, at time.Time) error {
	j.Status, j.Updated = failed, at
	rel, ok := c.Tx.RelationByOID(j.Table)
	if !ok || rel.Table.Index(j.Object) == nil && constraintNames(rel.Table)[j.Object] == "" {
		j.Details = j.Name + " was dropped"
		return j.store(c)
	}
	err := atomically(c, func() error { return j.work(c, rel.Table) })
	switch e := rowError(err); {
	case err == nil:
		j.Status = completed
	case e != nil:
		j.Details, err = strings.TrimSuffix(e.Message+": "+e.Detail, ": "), nil
	}
	if err == nil && j.Status == failed && j.Type == indexBuild {
		err = c.ChangeTable(j.Table, func(t *catalog.Table) {
			t.Indexes = slices.Clone(t.Indexes)
			t.Index(j.Object).Unready = false // from now on it refuses new duplicates
		})
	}
	if err != nil {
		return err
	}
	return j.store(c)
}

// work builds the index or validates the constraint. The session may be any role's.
func (j *job) work(c *relation.Command, t *catalog.Table) error {
	defer c.Env.RunAs(t.Owner)()
	if j.Type == indexBuild {
		return j.build(c, t)
	}
	return c.AlterTable(&ast.AlterTable{
		Table: ast.TableName{Schema: t.Schema, Name: t.Name}, What: "TABLE",
		Commands: []ast.AlterCommand{{Action: ast.ValidateConstraint, Name: constraintNames(t)[j.Object]}},
	})
}

// build makes the index valid, unless a row has a duplicate key or one that is too large.
func (j *job) build(c *relation.Command, t *catalog.Table) error {
	if err := c.BuildIndex(t, j.Object); err != nil {
		return err
	}
	c.Tx.NextCommand()
	built, _ := c.Tx.RelationByOID(t.OID)
	if err := c.Tx.Compute(built.Table); err != nil {
		return err
	}
	ix := built.Table.Index(j.Object)
	return c.Tx.Each(c.Ctx, built.Table, func(_ txlog.Key, row types.Row) error { return dialect.CheckKey(built.Table, ix, row) })
}
