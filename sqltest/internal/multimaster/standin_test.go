package multimaster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The errors that multimaster has sent on real nodes. The last one is from its source, and wasn't seen.
var (
	notOnline         = mtmError("XX000", "MtmBeginTransaction", "multimaster node is not online: current status recovery")
	notOnlineAtCommit = mtmError("XX000", "MtmTwoPhaseCommit", `multimaster node is not online: current status "isolated"`)
	peerLost          = mtmError("08006", "MtmTwoPhaseCommit", "failed to collect prepare acks from nodemask 001 due to network error")
	generationSwitch  = mtmError("XX000", "MtmTwoPhaseCommit", "failed to collect prepare acks due to generation switch: was num=1, members=111, now num=2, members=110")
	peerDeadlock      = mtmError("40P01", "MtmTwoPhaseCommit", "failed to prepare transaction MTM-2-612-1 at node 1")
	peerDuplicate     = mtmError("23505", "MtmTwoPhaseCommit", "failed to prepare transaction MTM-2-612-1 at node 1")
	peerRefusal       = mtmError("XX000", "MtmTwoPhaseCommit", "failed to prepare transaction MTM-2-612-1 at node 1")
	undecided         = mtmError("XX000", "MtmTwoPhaseCommit", "failed to collect precommit acks or precommit transaction MTM-2-612-1 at nodes 101 due to network error or non-first term")
)

func mtmError(code, routine, message string) pgproto3.ErrorResponse {
	return pgproto3.ErrorResponse{Severity: "ERROR", SeverityUnlocalized: "ERROR", Code: code, Message: "[MTM] " + message, File: "commit.c", Routine: routine}
}

// standIn is one PostgreSQL server with multimaster's catalog, behind three proxies. Each proxy shows
// another system identifier, and gives multimaster's errors on command. The nodes share their locks, so
// a test must look at where its work runs.
type standIn struct {
	nodes
	offline [3]atomic.Bool
	// atCommit, if not nil, happens to the next commit that writes to the table t.
	atCommit atomic.Pointer[commitFault]
}

// commitFault is an error at a commit.
type commitFault struct {
	pgproto3.ErrorResponse
	// warned is set if the warning 08007 precedes the error.
	warned bool
}

// A row of the table t fails its commit if the sequence faults says so: with an error after the value
// rollBack, and after the value commit with a notice, on which the proxy replaces the response.
const (
	rollBack = 1001
	commit   = 2001

	standInSchema = `
		insert into pg_extension values (99999, 'multimaster', 10, 11, false, '1.0');
		create publication multimaster;
		create schema mtm;
		create table mtm.cluster_nodes (id int, conninfo text);
		create table mtm.local_tables (rel_schema name, rel_name name);
		create sequence faults;
		create function fault() returns trigger language plpgsql security definer as $$ begin
			case nextval('faults') when 1001 then raise 'stand-in'; when 2001 then raise notice 'stand-in'; else end case;
			return null;
		end $$`
)

func startStandIn(t testing.TB) *standIn {
	s := new(standIn)
	s.admin = pgtest.Start(t, pgtest.Options{Settings: map[string]string{"multimaster.wait_peer_commits": "on", "wal_level": "logical"}})
	s.exec(t, "do $do$ begin "+standInSchema+"; end $do$")
	for i := range s.offline {
		addr := listen(t, func(client net.Conn) { s.serve(client, i) })
		host, port, _ := net.SplitHostPort(addr)
		s.addrs = append(s.addrs, addr)
		s.exec(t, fmt.Sprintf("insert into mtm.cluster_nodes values (%d, 'host=%s port=%s password=secret')", i+1, host, port))
	}
	s.prepare(t)
	return s
}

// failCommit makes the next commit of a row in the table t fail. end is rollBack or commit.
func (s *standIn) failCommit(t testing.TB, fault commitFault, end int) {
	s.atCommit.Store(&fault)
	s.exec(t, fmt.Sprintf("select setval('faults', %d)", end-1))
}

// standInConn is a client's connection to one node.
type standInConn struct {
	*standIn
	node           int
	client, server net.Conn
	// inTx is set while the server is in a transaction block.
	inTx atomic.Bool
}

func (s *standIn) serve(client net.Conn, node int) {
	startup, err := pgproto3.NewBackend(client, client).ReceiveStartupMessage()
	login, ok := startup.(*pgproto3.StartupMessage)
	if err != nil || !ok {
		return
	}
	server, err := net.Dial("tcp", s.admin.Addr())
	if err != nil {
		return
	}
	_, login.Parameters["standin.port"], _ = net.SplitHostPort(client.LocalAddr().String())
	send(server, login)
	c := &standInConn{standIn: s, node: node, client: client, server: server}
	relay(client, server, c.forwardRequests, c.forwardResponses)
}

// forwardRequests gives the node its identity, and refuses new transactions while it is offline.
func (c *standInConn) forwardRequests() {
	for first, refusing := true, false; ; {
		kind, body, err := receive(c.client)
		if err != nil {
			return
		}
		if first && kind != 'S' && kind != 'X' && !c.inTx.Load() && c.offline[c.node].Load() {
			refusing = true
			send(c.client, &notOnline)
		}
		first = kind == 'S' || kind == 'Q'
		if !refusing {
			id := fmt.Sprintf("(c.system_identifier + %d)", c.node)
			forward(c.server, kind, bytes.ReplaceAll(body, []byte("c.system_identifier"), []byte(id)))
		} else if first {
			refusing = false
			send(c.client, &pgproto3.ReadyForQuery{TxStatus: 'I'})
		}
	}
}

// forwardResponses replaces the rest of a response by multimaster's error, when the trigger says so.
func (c *standInConn) forwardResponses() {
	for replaced := false; ; {
		kind, body, err := receive(c.server)
		switch {
		case err != nil:
			return
		case (kind == 'E' || kind == 'N') && bytes.Contains(body, []byte("Mstand-in\x00")):
			fault := c.atCommit.Load()
			if fault.warned {
				send(c.client, &pgproto3.NoticeResponse{Severity: "WARNING", Code: "08007", Message: "exiting commit sequence of transaction MTM-2-612-1 with unknown status"})
			}
			send(c.client, &fault.ErrorResponse)
			if replaced = true; strings.EqualFold(fault.Severity, "fatal") {
				return
			}
		case kind == 'Z':
			c.inTx.Store(body[0] != 'I')
			replaced = false
			forward(c.client, kind, body)
		case !replaced:
			forward(c.client, kind, body)
		}
	}
}

func receive(conn net.Conn) (kind byte, body []byte, err error) {
	var header [5]byte
	if _, err := io.ReadFull(conn, header[:]); err != nil {
		return 0, nil, err
	}
	body = make([]byte, binary.BigEndian.Uint32(header[1:])-4)
	_, err = io.ReadFull(conn, body)
	return header[0], body, err
}

// forward and send ignore errors, which end the connection's next read.
func forward(conn net.Conn, kind byte, body []byte) {
	_, _ = conn.Write(append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(body)+4)), body...))
}

func send(conn net.Conn, m pgproto3.Message) {
	encoded, _ := m.Encode(nil)
	_, _ = conn.Write(encoded)
}
