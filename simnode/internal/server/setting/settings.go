package setting

import (
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// Values are the values of a session's settings, with their undo: what SET
// Changed in a transaction is gone when it rolls back, what SET LOCAL changed is
// gone when it ends.
type Values struct {
	Defs    Catalogue
	start   map[string]string // what RESET goes back to, where it differs from the boot value
	session map[string]string // what SET made of them; never changed in place
	local   map[string]string // what SET LOCAL made of them; never changed in place
	told    map[string]string // what the client knows of the reported ones
	dirty   bool              // the client may not know everything
	Cached  Decoded
	// OnChange, if not nil, is called after each change, with the key that Set was given, or else "".
	OnChange func(assigned string)
}

// Decoded is the settings that every statement looks at, decoded.
type Decoded struct {
	StatementTimeout, LockTimeout time.Duration
	IdleInTx, IdleSession         time.Duration
	TransactionTimeout            time.Duration
	Style                         Style
	Strings                       grammar.StringSyntax
	MinLevel                      int
	Isolation                     string
	User, SessionUser             string // as they were named when they were set
	Replica                       bool   // session_replication_role
	Path                          catalog.Path
	ReadOnly, Deferrable          bool
	ReadsCluster                  bool // simnode.read_after_write is cluster
}

// TransactionEndsWithin reports whether transaction_timeout is set, and no longer than another timeout.
// PostgreSQL ignores that other one then.
func (d *Decoded) TransactionEndsWithin(timeout time.Duration) bool {
	return d.TransactionTimeout > 0 && d.TransactionTimeout <= timeout
}

// Parameter is the name and the value of a setting.
type Parameter struct{ Name, Value string }

// Mark is the values at some point of a transaction.
type Mark struct{ session, local map[string]string }

// New gives the settings of a user's session before the client has wished
// for anything.
func New(defs Catalogue, user string) *Values {
	s := &Values{Defs: defs, start: map[string]string{KeyAuthorized: user}, told: map[string]string{}, dirty: true}
	s.refresh()
	return s
}

// Define gives the definition of a setting, nil for one of the client's own, and its key.
func (s *Values) Define(name string) (*Definition, string) {
	key := strings.ToLower(name)
	if key == "time zone" {
		key = KeyTimeZone
	}
	return s.Defs.find(key), key
}

func unrecognized(name string) *sqlerr.Error {
	err := sqlerr.New("42704", "unrecognized configuration parameter \"%s\"", name)
	switch version := cameWith(name); {
	case version != 0 && keepsDefault(strings.ToLower(name)):
		return err.Since(version, "The setting")
	case version != 0:
		return err.SimulatedSince(version, "The setting")
	}
	return err
}

// Get gives a setting's name as SHOW writes it, and its value.
func (s *Values) Get(name string) (canonical, value string, err error) {
	d, key := s.Define(name)
	value, ok := s.lookup(key)
	switch {
	case d != nil:
		return d.Name, value, nil
	case ok:
		return name, value, nil
	default:
		return "", "", unrecognized(name)
	}
}

func (s *Values) lookup(key string) (string, bool) {
	for _, m := range []map[string]string{s.local, s.session, s.start} {
		if v, ok := m[key]; ok {
			return v, true
		}
	}
	if d := s.Defs.find(key); d != nil {
		return d.boot, true
	}
	return "", false
}

// Value gives the present value of a key, "" if it has none.
func (s *Values) Value(key string) string {
	v, _ := s.lookup(key)
	return v
}

// Check gives the canonical form of a value, or says why it cannot be had.
func (s *Values) Check(name, value string) (key, canonical string, err error) {
	d, key := s.Define(name)
	switch {
	case d == nil:
		return key, value, checkCustom(name)
	case d.check == nil:
		return "", "", sqlerr.New("55P02", "parameter \"%s\" cannot be changed", d.Name)
	}
	if canonical, err = d.check(d.Name, value); err == nil && key == KeyDateStyle {
		canonical = completeDateStyle(canonical, s.Value(KeyDateStyle))
	}
	return key, canonical, err
}

// checkCustom returns nil if a name may be a setting of the client's own: two identifiers or more
// with dots between, and not one of ours.
func checkCustom(name string) error {
	parts := strings.Split(strings.ToLower(name), ".")
	if len(parts) < 2 || parts[0] == "simnode" {
		return unrecognized(name)
	}
	foreign := func(c rune) bool { return c < utf8.RuneSelf && (c < 'a' || c > 'z') && c != '_' }
	for _, p := range parts {
		if p == "" || strings.IndexFunc(p, foreign) == 0 ||
			strings.ContainsFunc(p, func(c rune) bool { return foreign(c) && c != '$' && (c < '0' || c > '9') }) {
			return sqlerr.New("42602", "invalid configuration parameter name \"%s\"", name).
				WithDetail("Custom parameter names must be two or more simple identifiers separated by dots.")
		}
	}
	return nil
}

// Set changes a setting for the session, or for the transaction only.
func (s *Values) Set(key, canonical string, local bool) {
	if _, known := s.lookup(key); !known {
		s.start[key] = "" // a setting of the client's own stays, empty, when its value goes
	}
	if local {
		s.local = with(s.local, key, canonical)
	} else {
		s.session = with(s.session, key, canonical)
		if _, ok := s.local[key]; ok {
			s.local = maps.Clone(s.local)
			delete(s.local, key)
		}
	}
	s.refreshAfter(key)
}

func with(m map[string]string, key, value string) map[string]string {
	out := maps.Clone(m)
	if out == nil {
		out = map[string]string{}
	}
	out[key] = value
	return out
}

// Initial is the value that RESET and SET … TO DEFAULT mean.
func (s *Values) Initial(name string) (key, value string, err error) {
	d, key := s.Define(name)
	if d != nil && d.check == nil {
		return "", "", sqlerr.New("55P02", "parameter \"%s\" cannot be changed", d.Name)
	}
	if v, ok := s.start[key]; ok {
		return key, v, nil
	}
	if d != nil {
		return key, d.boot, nil
	}
	return key, "", checkCustom(name)
}

// ResetAll is RESET ALL.
func (s *Values) ResetAll() {
	// The role isn't reset with the others.
	for _, m := range []*map[string]string{&s.session, &s.local} {
		*m = maps.Clone(*m)
		maps.DeleteFunc(*m, func(key, _ string) bool { return key != KeyCurrentRole && key != KeyAuthorized && key != KeySuperuser })
	}
	s.refresh()
}

// Begin sets a value that RESET goes back to: the client's wish at startup.
func (s *Values) Begin(name, value string) error {
	key, canonical, err := s.Check(name, value)
	if err != nil {
		return err
	}
	s.start[key] = canonical
	s.refresh()
	return nil
}

// Mark notes the present values.
func (s *Values) Mark() Mark { return Mark{s.session, s.local} }

// RollbackTo goes back to a mark of this transaction.
func (s *Values) RollbackTo(m Mark) {
	s.session, s.local = m.session, m.local
	s.refresh()
}

// End drops what SET LOCAL did, at the end of a transaction.
func (s *Values) End() {
	if s.local != nil {
		s.local = nil
		s.refresh()
	}
}

func (s *Values) refresh() { s.refreshAfter("") }

func (s *Values) refreshAfter(assigned string) {
	s.dirty = true
	user := s.Value(KeyCurrentRole)
	if user == "none" {
		user = s.Value(KeyAuthorized)
	}
	digits, _ := parseInt("", s.Value(KeyFloatDigits), unitNone)
	s.Cached = Decoded{
		StatementTimeout: millis(s.Value(KeyStatementTimeout)),
		LockTimeout:      millis(s.Value(KeyLockTimeout)),
		IdleInTx:         millis(s.Value(KeyIdleInTx)),
		IdleSession:      millis(s.Value(KeyIdleSession)),
		Style: Style{
			Location:    location(s.Value(KeyTimeZone)),
			ByteaEscape: s.Value(KeyByteaOutput) == "escape",
			FloatDigits: int(digits),
			Times:       timeStyle(s.Value(KeyDateStyle), s.Value("intervalstyle")),
			DateOrder:   timeStyle(s.Value(KeyDateStyle), "").Order,
		},
		Strings:      grammar.StringSyntax{BackslashEscapes: s.Value(keyStandardStrings) == "off"},
		MinLevel:     NoticeLevel(s.Value(KeyClientMin)),
		Isolation:    s.Value(KeyDefaultIsolation),
		Path:         searchPath(s.Value(KeySearchPath), user),
		User:         user,
		SessionUser:  s.Value(KeyAuthorized),
		Replica:      s.Value("session_replication_role") == "replica",
		ReadOnly:     s.Value(KeyDefaultReadOnly) == "on",
		Deferrable:   s.Value(KeyDefaultDefer) == "on",
		ReadsCluster: s.Value(KeyReadAfter) == "cluster",

		TransactionTimeout: millis(s.Value(KeyTransactionTimeout)),
	}
	if s.OnChange != nil {
		s.OnChange(assigned)
	}
}

// Changed gives the reported settings that the client does not know yet, in the
// order of their names.
func (s *Values) Changed() []Parameter {
	if !s.dirty {
		return nil
	}
	s.dirty = false
	var out []Parameter
	for key, d := range s.Defs.over(s.Defs.shared.reported) {
		if !d.report {
			continue
		}
		value := s.Value(key)
		if told, ok := s.told[key]; !ok || told != value {
			s.told[key] = value
			out = append(out, Parameter{d.Name, value})
		}
	}
	slices.SortFunc(out, func(a, b Parameter) int {
		return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
	})
	return out
}

// NoticeLevel orders what client_min_messages lets through.
func NoticeLevel(level string) int {
	switch strings.ToLower(level) {
	case "error":
		return 4
	case "warning":
		return 3
	case "notice", "info":
		return 2
	case "log":
		return 1
	default:
		return 0
	}
}
