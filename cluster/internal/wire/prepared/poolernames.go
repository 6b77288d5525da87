package prepared

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/wire/trace"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// This file names statements behind a pooler, for pooler_statements=named.
//
// PgBouncer has one statement for all clients that send the same text with the same declared types. It
// prepares that in each server session when a client first needs it there, and Close doesn't renew it. Such
// a statement is called shared. Its text is first described without a name, which gives the present types.
// The named text then declares them, and ends with a comment that stands for its columns and parseSettings.
// So a client whose description differs gets another statement.
//
// A statement can still fail once with 0A000, after a change of a column's collation, or after a column has
// been changed and changed back. The pool then runs that text without a name. An Exec without arguments gets
// no name, and neither do the statements of a wrapper that makes settings, or those after a setting in a
// batch. A new text takes one more round trip on each connection.
//
// A literal time keeps its first zone despite a SET LOCAL TIME ZONE that the driver can't see, as in a
// function earlier in the same batch.

// PoolerNames is what a pool has learned about the shared statements of its poolers. It is safe for
// concurrent use. With nil, no statement is named behind a pooler.
type PoolerNames struct {
	// lost is set once a pooler has lost a name.
	lost   atomic.Bool
	onLost func()
	// refused has the names that a server session had prepared with other columns.
	refused *Texts
}

// NewPoolerNames returns the state of a new pool. onLost is called once, if a pooler loses a name.
func NewPoolerNames(onLost func()) *PoolerNames {
	return &PoolerNames{onLost: onLost, refused: NewTexts()}
}

func (n *PoolerNames) inUse() bool { return n != nil && !n.lost.Load() }

func (n *PoolerNames) recordLoss() {
	if !n.lost.Swap(true) {
		n.onLost()
	}
}

// recordError takes a server's error for a shared statement, and reports whether that may be outdated. The
// server would refuse it for as long as its session lasts, so the name isn't used again.
func (n *PoolerNames) recordError(name string, err error) (isOutdated bool) {
	if pgerr.Code(err) != sqlstate.FeatureNotSupported {
		return false
	}
	n.refused.Add(name)
	return true
}

// parseSettings has the settings with which a server reads the literals of a text. It does that only once
// in each session, for whichever client comes first.
type parseSettings [5]string

func parseSettingsOf(conn *pgconn.PgConn) (s parseSettings) {
	for i, name := range (parseSettings{"TimeZone", "DateStyle", "IntervalStyle", "standard_conforming_strings", "client_encoding"}) {
		s[i] = conn.ParameterStatus(name)
	}
	return s
}

// holdOn reports whether a connection has these settings now. A pooler may report a login's value in
// another case than the server.
func (s *parseSettings) holdOn(conn *pgconn.PgConn) bool {
	for i, value := range parseSettingsOf(conn) {
		if !strings.EqualFold(value, s[i]) {
			return false
		}
	}
	return true
}

// sharedText returns the text of the shared statement for a description.
func sharedText(desc *pgconn.StatementDescription, settings *parseSettings) string {
	shape := fnv.New64a()
	fmt.Fprint(shape, desc.ParamOIDs, *settings)
	for _, f := range desc.Fields {
		fmt.Fprintf(shape, "%q %d %d", f.Name, f.DataTypeOID, f.TypeModifier)
	}
	return fmt.Sprintf("%s\n/* %x */", desc.SQL, shape.Sum64())
}

// sharesStatements reports whether the connection names its statements although it leads to a pooler.
func (p *Preparer) sharesStatements() bool { return p.owner == pooler && p.poolerNames.inUse() }

// RecordError takes the error of a statement that has run, before the statement leaves the cache.
func (p *Preparer) RecordError(sql string, err error) {
	if !p.sharesStatements() {
		return
	}
	if e := p.cache.Get(sql); e != nil && e.sharedUnder != nil {
		p.poolerNames.recordError(e.Desc.Name, err)
	}
}

// share names entries that have just been described without a name, in one flush. It first deallocates the
// names in stale. After an error, failed is the index of its entry.
func (p *Preparer) share(ctx context.Context, entries []*Entry, stale []string) (failed int, err error) {
	settings := parseSettingsOf(p.conn)
	names := make([]string, len(entries)) // an entry that gets no name has ""
	texts := make([]string, len(entries))
	pipe := p.conn.StartPipeline(ctx)
	for _, old := range stale {
		pipe.SendDeallocate(old)
	}
	for i, e := range entries {
		texts[i] = sharedText(e.Desc, &settings)
		if name := Name(texts[i]); !p.poolerNames.refused.Has(name) {
			names[i] = name
			pipe.SendDeallocate(name) // PgBouncer disconnects a client that repeats a name
		}
	}
	// No Close may follow a Parse: Pgpool-II would answer the Close first.
	for i, name := range names {
		if name != "" {
			pipe.SendPrepare(name, texts[i], entries[i].Desc.ParamOIDs)
		}
	}
	if err := pipe.Sync(); err != nil {
		return 0, Abandon(pipe, err) // the connection is closed
	}
	for i, name := range names {
		if name == "" {
			continue
		}
		if _, err := readPrepared(pipe, new(trace.Span)); err != nil {
			return i, p.abandonSharing(pipe, names, name, err)
		}
	}
	if err := pipe.Close(); err != nil {
		return 0, err
	}
	if stale != nil {
		p.cache.Deallocated()
	}
	for i, name := range names {
		if name != "" {
			entries[i].Desc.Name, entries[i].sharedUnder = name, &settings
			p.cache.Revive(name)
		}
	}
	return 0, nil
}

// shareDML is share for the entries of DescribeMore, and returns what that does. It deallocates nothing,
// because their batch may still need a statement that has just left the cache.
func (p *Preparer) shareDML(ctx context.Context, entries []*Entry) ([]*Entry, error) {
	dml := slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool { return !e.isDML })
	if len(dml) == 0 {
		return entries, nil
	}
	failed, err := p.share(ctx, dml, nil)
	if err != nil {
		return entries[:slices.Index(entries, dml[failed])], err
	}
	return entries, nil
}

// abandonSharing ends a flush of share in which the statement failedName has failed. It returns nil if the
// statements can still run without their names.
func (p *Preparer) abandonSharing(pipe *pgconn.Pipeline, names []string, failedName string, err error) error {
	err = Abandon(pipe, err)
	p.cache.Abandon(names...)
	isOutdated := p.poolerNames.recordError(failedName, err)
	if isOutdated && !p.conn.IsClosed() && p.conn.TxStatus() == 'I' {
		return nil
	}
	return err
}
