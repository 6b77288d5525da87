package differential_test

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
)

// roundTripTime is how long a dial, a login and each request take. Without it, a loop of
// retries would stop the virtual clock.
const roundTripTime = 200 * time.Microsecond

// fakeServer is a PostgreSQL server in memory. The simulator can't stand in for it: the
// driver detects the simulator, and then skips its code for PostgreSQL's roles,
// timelines and identities. The environment's mutex guards all fields.
type fakeServer struct {
	number           int
	running, standby bool
	// system is the system identifier.
	system   int
	timeline int
	// starts counts the starts, and stands for pg_postmaster_start_time unless startedAt is set.
	starts int
	// startedAt and stoppedAt are the times of the last start and stop, if the setup has a replication. The
	// server needs catchUpTime after its start for the changes that it has missed.
	startedAt, stoppedAt time.Time
	catchUpTime          time.Duration
	// reconnectDelay may extend usualReconnectDelay for the server's subscriptions. pglogical can take minutes.
	reconnectDelay time.Duration
	// scriptedLag, if set, returns the server's lag while it runs, and whether its subscriptions are streaming.
	scriptedLag func() (lag time.Duration, streaming bool)
	// readOnlyDefault is default_transaction_read_only in the server's configuration.
	readOnlyDefault bool
	// drained is set while the server has the slot of a drain.
	drained bool
	// position, if set, is the end of the server's log, and received that of what a standby has received.
	position, received string
	// workloadError, if set, is the SQLSTATE with which each statement of the workload fails at once.
	workloadError string
	// sessions has the connection of each session.
	sessions map[net.Conn]bool
	usage    usage
	// transactions has when each open transaction began. Its session may have ended.
	transactions map[*fakeSession]time.Time
	// record is the server's row in the table of a mesh's election, or "".
	record string
}

// endSessions ends all sessions, as pg_terminate_backend does.
func (s *fakeServer) endSessions() {
	for conn := range s.sessions {
		sendFatal(conn, "57P01", "terminating connection due to administrator command")
	}
	s.closeSessions()
}

// endSessionsAt is endSessions for the oldest sessions that have come through an address without a pooler.
func (s *fakeServer) endSessionsAt(a *address, count int) {
	for _, conn := range a.conns {
		if count > 0 && s.sessions[conn.peer] {
			sendFatal(conn.peer, "57P01", "terminating connection due to administrator command")
			_ = conn.peer.Close()
			delete(s.sessions, conn.peer)
			count--
		}
	}
}

// closeSessions ends all sessions without a message, as a crash does.
func (s *fakeServer) closeSessions() {
	for conn := range s.sessions {
		_ = conn.Close()
	}
	clear(s.sessions)
}

// fakeSession is a session of a fakeServer. This file has its protocol, and
// fakesql_test.go has its statements.
type fakeSession struct {
	// reported has the parameters as the client knows them.
	reported map[string]string

	env    *environment
	server *fakeServer
	conn   *memoryConn
	pid    uint32
	// splitRead is set if a splitting proxy has opened the session for plain SELECTs.
	splitRead bool
	sessionFacts

	prepared map[string]*fakeStatement
	portal   portal
	// response collects the messages that answer the current request.
	response []pgproto3.Message
	// busyFor is how long the current request keeps the server busy.
	busyFor time.Duration
	// dropsReply is set if the session ends instead of answering the current request.
	dropsReply bool

	// status is the transaction status that ReadyForQuery reports.
	status byte
	// txSentAt is when the client sent the first request of the current transaction.
	txSentAt time.Time
	// inserted has the rows of the current transaction.
	inserted []int64
	// fenceRows has its rows of the fence table, as environment.fenceRows.
	fenceRows map[int64]bool
	// sessionReadOnly is the session's default_transaction_read_only, and txReadOnly the
	// access mode that the transaction has asked for. Each is "on", "off" or "".
	sessionReadOnly, txReadOnly string
	// txSettings has what BEGIN and SET LOCAL have set for the current transaction.
	txSettings hookSettings
}

// sessionFacts is what the oracles check of the session that has run a statement.
type sessionFacts struct {
	loggedInAt time.Time
	// serverNumber is the number of the session's server.
	serverNumber int
	// hasPath is set while setPathSQL is in effect.
	hasPath bool
	// hasTimeout and hasLock are set while setTimeoutSQL and lockSQL are in effect.
	hasTimeout, hasLock bool
	// hasDBLock is set from takeDBLockSQL until the lock's release.
	hasDBLock bool
	// tenant is the value of the last setTenantSQL, or "".
	tenant   string
	settings hookSettings
}

// portal is a statement with its arguments.
type portal struct {
	statement *fakeStatement
	args      []int64
	// binary is set if the client wants binary results.
	binary bool
}

// serveSession logs a client in and answers its requests until the connection ends.
func (e *environment) serveSession(server *fakeServer, conn *memoryConn, splitRead bool) {
	defer conn.Close()
	s := &fakeSession{env: e, server: server, conn: conn, splitRead: splitRead, prepared: map[string]*fakeStatement{}, status: 'I'}
	if !s.login(conn) {
		return
	}
	defer e.locked(func() {
		delete(server.sessions, conn)
		server.usage.record(len(server.sessions))
	})
	for reader := bufio.NewReader(conn); ; {
		request, err := readRequest(reader)
		if err != nil {
			return
		}
		if s.status == 'I' {
			s.txSentAt = conn.lastSentAt()
		}
		e.locked(func() {
			if server.sessions[conn] {
				s.answer(request)
			}
		})
		if sleep(e.ctx, roundTripTime+s.busyFor) != nil || s.dropsReply {
			return
		}
		if _, err := conn.Write(encode(s.response...)); err != nil {
			return
		}
		s.response, s.busyFor = s.response[:0], 0
	}
}

func (s *fakeSession) login(conn net.Conn) bool {
	e := s.env
	e.mu.Lock()
	defer e.mu.Unlock()
	switch limit := e.setup.maxClients; {
	case !s.server.running:
		return false
	case e.rows == nil:
		sendFatal(conn, "3D000", `database "shop" does not exist`)
		return false
	case e.setup.front == noPooler && limit > 0 && len(s.server.sessions) >= limit:
		e.refusedAsFull.Add(1)
		sendFatal(conn, e.setup.fullCode, "sorry, too many clients already")
		return false
	}
	e.lastPID++
	s.pid, s.loggedInAt, s.serverNumber = e.lastPID, time.Now(), s.server.number
	s.server.sessions[conn] = true
	s.server.usage.logins++
	s.server.usage.record(len(s.server.sessions))
	s.reported = s.roleParameters()
	_ = sendLoginOK(conn, s.pid, s.reported) // after an error the first read fails
	return true
}

func (s *fakeSession) roleParameters() map[string]string {
	return map[string]string{
		"in_hot_standby":                onOff(s.server.standby),
		"default_transaction_read_only": cmp.Or(s.sessionReadOnly, onOff(s.server.readOnlyDefault)),
	}
}

// reportParameters sends the changed ones, as PostgreSQL does before each ReadyForQuery.
func (s *fakeSession) reportParameters() {
	for name, value := range s.roleParameters() {
		if s.reported[name] != value {
			s.reported[name] = value
			s.send(&pgproto3.ParameterStatus{Name: name, Value: value})
		}
	}
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

func (s *fakeSession) send(m pgproto3.Message) { s.response = append(s.response, m) }

// answer handles the messages up to a Sync or a Query. An error skips the rest.
func (s *fakeSession) answer(request []message) {
	for _, m := range request {
		if code := s.handle(m); code != "" {
			code, message, _ := strings.Cut(code, " ")
			s.send(&pgproto3.ErrorResponse{Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: code, Message: "statement failed " + message})
			s.inserted, s.fenceRows = nil, nil
			if s.status == 'T' {
				s.status = 'E'
			}
			break
		}
	}
	if s.status == 'I' {
		s.commit()
	}
	s.reportParameters()
	s.send(&pgproto3.ReadyForQuery{TxStatus: s.status})
}

// handle handles one message, and returns the SQLSTATE of its error or "".
func (s *fakeSession) handle(m message) (code string) {
	switch m[0] {
	case 'Q':
		return s.simpleQuery(decode[pgproto3.Query](m).String)
	case 'P':
		parse := decode[pgproto3.Parse](m)
		if parse.Name != "" && s.prepared[parse.Name] != nil {
			return "42P05"
		}
		s.prepared[parse.Name] = s.env.parse(parse.Query)
		s.send(&pgproto3.ParseComplete{})
	case 'B':
		return s.bind(decode[pgproto3.Bind](m))
	case 'D':
		return s.describe(decode[pgproto3.Describe](m))
	case 'E':
		return s.execute()
	case 'C':
		if target := decode[pgproto3.Close](m); target.ObjectType == 'S' {
			delete(s.prepared, target.Name)
		}
		s.send(&pgproto3.CloseComplete{})
	}
	return ""
}

func (s *fakeSession) simpleQuery(text string) (code string) {
	for sql := range strings.SplitSeq(text, ";") {
		s.portal = portal{statement: s.env.parse(sql)}
		if s.portal.statement.columns > 0 {
			s.describeRows(s.portal)
		}
		if code := s.execute(); code != "" {
			return code
		}
	}
	return ""
}

func (s *fakeSession) bind(bind *pgproto3.Bind) (code string) {
	statement := s.prepared[bind.PreparedStatement]
	if statement == nil {
		return "26000"
	}
	formats := bind.ResultFormatCodes
	s.portal = portal{statement: statement, binary: len(formats) > 0 && formats[0] == pgtype.BinaryFormatCode}
	for i, value := range bind.Parameters {
		if statement.hasNote && i == statement.params-1 {
			s.portal.args = append(s.portal.args, int64(len(value)))
			break
		}
		arg, err := strconv.ParseInt(string(value), 10, 64)
		if err != nil && len(value) >= 8 { // an int8, or enough of a uuid. No statement looks at a text.
			arg = int64(binary.BigEndian.Uint64(value))
		}
		s.portal.args = append(s.portal.args, arg)
	}
	s.send(&pgproto3.BindComplete{})
	return ""
}

func (s *fakeSession) describe(target *pgproto3.Describe) (code string) {
	if target.ObjectType == 'P' {
		s.describeRows(s.portal)
		return ""
	}
	statement := s.prepared[target.Name]
	if statement == nil {
		return "26000"
	}
	description := &pgproto3.ParameterDescription{}
	for range statement.params {
		description.ParameterOIDs = append(description.ParameterOIDs, pgtype.Int8OID)
	}
	if statement.hasNote {
		description.ParameterOIDs[statement.params-1] = pgtype.ByteaOID
	}
	s.send(description)
	s.describeRows(portal{statement: statement})
	return ""
}

// describeRows describes a result. The workload's columns are int8, all others text.
func (s *fakeSession) describeRows(p portal) {
	if p.statement.columns == 0 {
		s.send(&pgproto3.NoData{})
		return
	}
	field := pgproto3.FieldDescription{Name: []byte("value"), DataTypeOID: pgtype.TextOID, DataTypeSize: -1, TypeModifier: -1}
	if p.statement.params > 0 {
		field.DataTypeOID, field.DataTypeSize = pgtype.Int8OID, 8
	}
	if p.binary {
		field.Format = pgtype.BinaryFormatCode
	}
	description := &pgproto3.RowDescription{}
	for range p.statement.columns {
		description.Fields = append(description.Fields, field)
	}
	s.send(description)
}

func (s *fakeSession) execute() (code string) {
	statement := s.portal.statement
	if s.status == 'E' && statement.tag != "COMMIT" && statement.tag != "ROLLBACK" {
		return "25P02"
	}
	if code := s.refusalBySettings(statement); code != "" {
		return code
	}
	tag := statement.tag
	if s.status == 'E' {
		tag = "ROLLBACK"
	}
	row, code := statement.run(s, s.portal.args)
	if code != "" {
		return code
	}
	if row != nil {
		s.send(s.dataRow(row))
	}
	if tag == "" {
		s.send(&pgproto3.EmptyQueryResponse{})
	} else {
		s.send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	}
	return ""
}

func (s *fakeSession) dataRow(row []any) *pgproto3.DataRow {
	values := make([][]byte, len(row))
	for i, value := range row {
		if number, ok := value.(int64); ok && s.portal.binary {
			values[i] = binary.BigEndian.AppendUint64(nil, uint64(number))
		} else if value != nil {
			values[i] = s.formatBytea(fmt.Append([]byte{}, value))
		}
	}
	return &pgproto3.DataRow{Values: values}
}
