package differential_test

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// This file gives the fake servers the table by which a mesh elects its writer. Only those of a mesh have it.

var (
	insertRecordPattern = regexp.MustCompile(`^insert into anywriter\.writer .* values \('\d*', '(.*)'\) on conflict do nothing$`)
	updateRecordPattern = regexp.MustCompile(`^update anywriter\.writer set record = '(.*)' where .* = 'x([0-9a-f]*)'$`)
)

// recordStatement knows the queries of the election.
func recordStatement(sql string) *fakeStatement {
	swap := func(tag, old, next string) *fakeStatement {
		return command(tag, func(s *fakeSession) {
			if hex.EncodeToString([]byte(s.server.record)) == old {
				s.server.record = next
			}
		})
	}
	if match := insertRecordPattern.FindStringSubmatch(sql); match != nil {
		return swap("INSERT 0 1", "", match[1])
	}
	if match := updateRecordPattern.FindStringSubmatch(sql); match != nil {
		return swap("UPDATE 1", match[2], match[1])
	}
	switch {
	case strings.Contains(sql, "pg_conf_load_time"):
		q := meshrecord.Request{Record: strings.Contains(sql, "from "+meshrecord.Table), Transactions: strings.Contains(sql, "virtualxid")}
		return query(countColumns(sql), func(s *fakeSession) []any { return s.meshReport(q) })
	case strings.Contains(sql, "from pg_catalog.pg_publication p"):
		return command("SELECT 0", func(*fakeSession) {})
	default:
		return nil
	}
}

// meshReport is the row of meshrecord.Request.SQL. No instance ever seems late.
func (s *fakeSession) meshReport(q meshrecord.Request) []any {
	server := s.server
	var feeds, slots string
	var streams int
	var open, record, access any
	if s.env.setup.replication.isMesh() {
		feeds, slots, streams = s.meshLinks()
		access = meshrecord.Writable
	}
	if q.Transactions {
		maps.DeleteFunc(server.transactions, func(other *fakeSession, _ time.Time) bool { return !server.sessions[other.conn] })
		var names []string
		for other, began := range server.transactions {
			names = append(names, fmt.Sprint(other.pid, ":", began.UnixNano()))
		}
		slices.Sort(names)
		open = strings.Join(names, ",")
	}
	if q.Record && server.record != "" {
		record = "x" + hex.EncodeToString([]byte(server.record))
	}
	run := server.startedAt.UnixMicro() + int64(server.starts) + int64(server.number)<<32 // no two servers have the same
	return []any{
		feeds, slots, streams, "", open, "f", record,
		fmt.Sprint(time.Now().UnixMilli()), fmt.Sprint(run), fmt.Sprint(server.startedAt.UnixMilli()), access,
		"f", "f", walPosition(time.Now()), walPosition(time.Now()),
	}
}

// recordWriter gives each server of a mesh the record that an election leaves.
func (e *environment) recordWriter(writer int) {
	if !e.setup.replication.isMesh() {
		return
	}
	for _, server := range e.servers {
		var row [][]byte
		for _, value := range (&fakeSession{env: e, server: server}).meshReport(meshrecord.Request{}) {
			row = append(row, fmt.Append(nil, cmp.Or(value, any(""))))
		}
		report, err := meshrecord.Request{}.Parse(row)
		require.NoError(e.t, err)
		const termStep = 1 << 24 // the lower bits are random
		old := meshrecord.Parse([]byte(server.record))
		r := meshrecord.Record{
			Version: meshrecord.Version, Serial: old.Serial + 1, Term: old.Term + termStep, Run: report.Run, Links: report.Links,
			FeedsHash: report.FeedsHash, HadSubscription: true,
		}
		if server.number == writer {
			r.State = meshrecord.Writer
		}
		text, err := json.Marshal(r)
		require.NoError(e.t, err)
		server.record = string(text)
	}
}
