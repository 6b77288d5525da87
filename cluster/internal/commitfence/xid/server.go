package xid

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// The txid_ functions exist since PostgreSQL 10. Version 13 added the names
// pg_current_xact_id, pg_current_xact_id_if_assigned and pg_xact_status for the same code.
const (
	assignedID = "pg_catalog.txid_current_if_assigned()"
	anyID      = "pg_catalog.txid_current()"
	runColumns = "pg_catalog.pg_postmaster_start_time(), pg_catalog.pg_last_wal_replay_lsn()"
	// logRecord writes an empty record with the transaction's ID to the log.
	logRecord = "pg_catalog.pg_logical_emit_message(true, 'anywriter', ''::pg_catalog.text)"
)

// Server holds what Examine has found out about a server. It is safe for concurrent use.
type Server struct {
	// ReceiptQuery returns a Receipt, which has no ID if the transaction hasn't written yet.
	// AssignQuery also assigns an ID if there is none. Both must be sent with Formats.
	ReceiptQuery, AssignQuery string
	// Formats requests binary results, which no session setting affects.
	Formats []int16
	// Simulated is set for the simulator, which never reuses an ID.
	Simulated bool
	// Complete is set if the role may end its own sessions, and a commit can be
	// recognised after a promotion.
	Complete bool
	// BehindPgpool is set if no session may be ended: Pgpool-II would detach the server.
	BehindPgpool bool

	run     run
	history history

	// aliveMicros is the server's time in a recent receipt of that run; see ShareEvidence.
	aliveMicros *atomic.Int64
	// minRoundTripNanos is the duration of the fastest statement, as an estimate of a round
	// trip.
	minRoundTripNanos atomic.Int64
}

// Supports returns an error unless IDs decide outcomes on an engine.
func Supports(p *engine.Profile) error {
	switch {
	case p.HasClusterWideTxStatus():
		return nil
	case p.HidesReplicaPositions():
		return errors.New("it has no functions of the write-ahead log; use commit_fence=table")
	case p.Fence.Valid:
		return errors.New("it has no pg_xact_status that holds for all nodes; use commit_fence=table")
	default:
		return errors.New(p.Fence.Why)
	}
}

// Examine tests the functions that the receipt queries call on a writable server, so that none
// of them fails inside a transaction of the application.
func Examine(ctx context.Context, conn *pgconn.PgConn) (*Server, error) {
	s := &Server{Formats: []int16{1}, aliveMicros: new(atomic.Int64)}
	if system, ok := simulated(conn); ok {
		s.Simulated, s.history.system = true, system
		s.ReceiptQuery, s.AssignQuery = "select "+assignedID, "select "+anyID
		return s, nil
	}
	row, err := queryRow(ctx, conn, 7, "select "+runColumns+", "+
		// Consumers of logical decoding would receive the records.
		"coalesce(pg_catalog.current_setting('effective_wal_level', true), pg_catalog.current_setting('wal_level')) = 'replica' and "+
		executable("'public'", "'pg_logical_emit_message'")+", "+
		"pg_catalog.pg_has_role(session_user, 'usage') and "+executable("current_user", "'pg_terminate_backend'")+", "+
		executable("current_user", "'txid_current'")+", pg_catalog.txid_status(1), "+assignedID)
	if err != nil {
		return nil, err
	}
	if !isTrue(row[4]) {
		return nil, errors.New("the role may not call txid_current()")
	}
	s.run = run{integer(row[0]), integer(row[1])}
	s.history, err = readHistory(ctx, conn)
	if err != nil && !sqlstate.IsLastingRefusal(pgerr.Code(err)) {
		return nil, err
	}
	position := "null"
	if isTrue(row[2]) && s.history.system != "" {
		s.Complete = isTrue(row[3])
		position = "case when " + assignedID + " is not null then " + logRecord + " end"
	}
	rest := ", " + runColumns + ", " + position + ", pg_catalog.clock_timestamp()"
	s.ReceiptQuery = "select " + assignedID + rest
	s.AssignQuery = "select case when not pg_catalog.pg_is_in_recovery() then " + anyID + " end" + rest
	return s, nil
}

// ShareEvidence lets the receipts of s prove to those of an earlier examination how long their run has
// lasted, if both have seen the same run. Either may be nil. It must be called before s is used.
func (s *Server) ShareEvidence(earlier *Server) {
	if s != nil && earlier != nil && s.run == earlier.run && s.history == earlier.history {
		s.aliveMicros = earlier.aliveMicros
	}
}

// executable returns an SQL condition: the role may call all built-in functions with the name.
func executable(role, name string) string {
	return "(select pg_catalog.bool_and(pg_catalog.has_function_privilege(" + role + ", p.oid, 'execute')) " +
		"from pg_catalog.pg_proc p where p.proname = " + name + " and p.pronamespace = 'pg_catalog'::pg_catalog.regnamespace)"
}

// simulated returns the cluster's identity if the simulator's own engine runs the session.
func simulated(conn *pgconn.PgConn) (system string, ok bool) {
	p := engine.Detect(conn.ParameterStatus, "")
	return conn.ParameterStatus(p.ClusterParameter), p.IsSimulator() && !p.Processes
}

func readHistory(ctx context.Context, conn *pgconn.PgConn) (history, error) {
	postgres, _ := engine.ByName("postgres")
	row, err := queryRow(ctx, conn, 3, "select s.system_identifier, ("+postgres.Timeline+"), a.stats_reset "+
		"from pg_catalog.pg_control_system() s, pg_catalog.pg_stat_archiver a")
	if err != nil {
		return history{}, err
	}
	return history{system: strconv.FormatInt(integer(row[0]), 10), timeline: integer(row[1]), resetMicros: integer(row[2])}, nil
}

// ReadReceipt reads the result of ReceiptQuery or AssignQuery, and closes it.
func (s *Server) ReadReceipt(result *pgconn.ResultReader) (Receipt, error) {
	var v [5]int64
	if result.NextRow() {
		row := result.Values()
		for i := range min(len(row), len(v)) {
			v[i] = integer(row[i])
		}
	}
	if _, err := result.Close(); err != nil {
		return Receipt{}, err
	}
	if (run{v[1], v[2]}) == s.run && v[4] > s.aliveMicros.Load() {
		s.aliveMicros.Store(v[4]) // if two stores race, either value is valid
	}
	return Receipt{id: v[0], server: s, run: run{v[1], v[2]}, lsn: v[3], atMicros: v[4], received: time.Now()}, nil
}

// queryRow returns the only row of a query, in binary form.
func queryRow(ctx context.Context, conn *pgconn.PgConn, columns int, sql string) ([][]byte, error) {
	res := conn.ExecParams(ctx, sql, nil, nil, nil, []int16{1}).Read()
	if res.Err != nil {
		return nil, res.Err
	}
	if len(res.Rows) != 1 || len(res.Rows[0]) != columns {
		return nil, fmt.Errorf("the server's result isn't one row of %d values", columns)
	}
	return res.Rows[0], nil
}

// integer decodes a bigint, timestamptz or pg_lsn. NULL is 0.
func integer(value []byte) int64 {
	if len(value) != 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(value))
}

func isTrue(value []byte) bool { return len(value) == 1 && value[0] == 1 }
