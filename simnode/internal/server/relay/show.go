package relay

import (
	"bytes"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"
)

// showBytes is more than SHOW of any of the simulator's settings takes.
const showBytes = 100

// shown is a SHOW of a setting of the simulator, which the server doesn't know. It is sent
// as a SELECT of the value.
type shown struct {
	setting, value string
}

func (s *shown) sql() string {
	return "select '" + strings.ReplaceAll(s.value, "'", "''") + `'::pg_catalog.text as "` + s.setting + `"`
}

// answerShow replaces the text of such a SHOW. It returns nil for other messages.
func (r *relayed) answerShow(m *message) *shown {
	if m.kind != 'Q' && m.kind != 'P' || len(m.raw) > showBytes || !namesSetting(m.raw) {
		return nil
	}
	var parse pgproto3.Parse
	if m.kind == 'Q' {
		parse.Query, _ = text(m.body())
	} else if parse.Decode(m.body()) != nil {
		return nil // the server says what is wrong
	}
	name, ok := strings.CutPrefix(strings.ReplaceAll(words(parse.Query), `"`, ""), "show ")
	if !ok {
		return nil
	}
	value, ok := r.cfg.Show(name)
	if !ok {
		return nil
	}
	s := &shown{name, value}
	parse.Query = s.sql()
	if m.kind == 'Q' {
		m.raw = encode(&pgproto3.Query{String: parse.Query})
	} else {
		m.raw = encode(&parse)
	}
	return s
}

// namesSetting reports whether a message of up to showBytes has "simnode" in it, in any case.
func namesSetting(raw []byte) bool {
	var lower [showBytes]byte
	for i, c := range raw {
		lower[i] = c | 0x20
	}
	return bytes.Contains(lower[:len(raw)], []byte("simnode"))
}

// reprepareShow prepares a SHOW again if its value has changed since.
func (r *relayed) reprepareShow(name string, s *shown) error {
	value, _ := r.cfg.Show(s.setting)
	if value == s.value || r.unsynced || r.status.Load() == 'E' || !r.allAnswered() {
		return nil
	}
	s.value = value
	_, err := r.exchange(&pgproto3.Close{ObjectType: 'S', Name: name}, &pgproto3.Parse{Name: name, Query: s.sql()})
	return err
}

// syncReadOnly makes the session's next transactions read-only while the node is.
func (r *relayed) syncReadOnly() error {
	want := r.cfg.ReadOnly()
	if r.status.Load() != 'I' || !want && !r.readOnly.Load() {
		return nil
	}
	sql := "reset default_transaction_read_only"
	if want {
		sql = "set default_transaction_read_only = on" // each time: the client may have reset it
	}
	if err := r.execOrFatal(sql); err != nil {
		return err
	}
	r.readOnly.Store(want)
	return nil
}
