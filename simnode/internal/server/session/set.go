package session

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// setCommand is SET and RESET.
func (s *Session) setCommand(node *ast.Set) (string, error) {
	tag := "SET"
	if node.Reset {
		tag = "RESET"
	}
	switch node.Scope {
	case ast.ScopeTransaction:
		if s.tx.state() == txblock.Single {
			s.env.notice(outsideWarning("SET TRANSACTION"))
		}
		return tag, s.tx.setModes(node.Modes)
	case ast.ScopeDefaults:
		return tag, s.setDefaults(node.Modes)
	case ast.ScopeLocal:
		if s.tx.state() == txblock.Single {
			s.env.notice(outsideWarning("SET LOCAL"))
		}
	}
	if node.Name == "" {
		s.settings.ResetAll()
		return tag, nil
	}
	local := node.Scope == ast.ScopeLocal
	if err := s.policy.checkSetting(node.Name, local && s.tx.inBlock()); err != nil {
		return "", err
	}
	if node.Default || node.Reset {
		return tag, s.reset(node.Name, local)
	}
	value, err := s.joined(node)
	if err != nil {
		return "", err
	}
	return tag, s.assign(node.Name, value, local)
}

func outsideWarning(command string) *sqlerr.Error {
	return &sqlerr.Error{Severity: "WARNING", Code: "25P01", Message: fmt.Sprintf(txblock.OutsideFormat, command)}
}

// joined makes one text of SET's values: only lists take several.
func (s *Session) joined(node *ast.Set) (string, error) {
	values, err := analyze.SetValues(node)
	if err != nil {
		return "", err
	}
	if len(values) == 1 && !strings.EqualFold(node.Name, "search_path") {
		return values[0], nil
	}
	switch strings.ToLower(node.Name) {
	case "search_path":
		for i, v := range values {
			values[i] = catalog.QuoteIdentifier(v)
		}
		return strings.Join(values, ", "), nil
	case "datestyle":
		return strings.Join(values, ", "), nil
	}
	return "", sqlerr.New("22023", "SET %s takes only one argument", node.Name)
}

// assign gives a setting a value.
func (s *Session) assign(name, value string, local bool) error {
	key, canonical, err := s.settings.Check(name, value)
	if err == nil {
		err = s.identity.maySet(key)
	}
	if err == nil && (key == setting.KeyCurrentRole || key == setting.KeyAuthorized) {
		err = s.identity.takeRole(key, canonical, local)
	}
	if err != nil {
		return err
	}
	if handled, err := s.assignTransaction(key, canonical); handled {
		return err
	}
	s.settings.Set(key, canonical, local)
	return nil
}

// assignTransaction takes the settings that are the present transaction's.
func (s *Session) assignTransaction(key, value string) (handled bool, err error) {
	on := value == "on"
	switch key {
	case setting.KeyTxIsolation:
		return true, s.tx.setModes(ast.TransactionModes{Isolation: value})
	case setting.KeyTxReadOnly:
		return true, s.tx.setModes(ast.TransactionModes{ReadOnly: &on})
	case setting.KeyTxDeferrable:
		return true, s.tx.setModes(ast.TransactionModes{Deferrable: &on})
	case setting.KeyReadAfter:
		if s.tx.snapshotFixed() && s.tx.inBlock() && value != s.settings.Value(key) {
			return true, sqlerr.New("25001", "%s must be set before the transaction's first query", key)
		}
	}
	return false, nil
}

// setDefaults is SET SESSION CHARACTERISTICS AS TRANSACTION.
func (s *Session) setDefaults(m ast.TransactionModes) error {
	if m.Isolation != "" {
		if err := s.assign(setting.KeyDefaultIsolation, m.Isolation, false); err != nil {
			return err
		}
	}
	for key, on := range map[string]*bool{setting.KeyDefaultReadOnly: m.ReadOnly, setting.KeyDefaultDefer: m.Deferrable} {
		if on == nil {
			continue
		}
		value := "off"
		if *on {
			value = "on"
		}
		if err := s.assign(key, value, false); err != nil {
			return err
		}
	}
	return nil
}

// reset is RESET name and SET name TO DEFAULT.
func (s *Session) reset(name string, local bool) error {
	key, value, err := s.settings.Initial(name)
	if err != nil {
		return err
	}
	switch key {
	case setting.KeyCurrentRole, setting.KeyAuthorized:
		return s.assign(key, value, local)
	case setting.KeyTxIsolation:
		value = s.settings.Cached.Isolation
	case setting.KeyTxReadOnly:
		value = s.settings.Value(setting.KeyDefaultReadOnly)
	case setting.KeyTxDeferrable:
		value = s.settings.Value(setting.KeyDefaultDefer)
	}
	if handled, err := s.assignTransaction(key, value); handled {
		return err
	}
	s.settings.Set(key, value, local)
	return nil
}

// show gives a setting's name as SHOW writes it, and its present value.
func (s *Session) show(name string) (canonical, value string, err error) {
	d, key := s.settings.Define(name)
	if d == nil {
		return s.settings.Get(name)
	}
	onOff := map[bool]string{true: "on", false: "off"}
	switch key {
	case setting.KeyTxIsolation:
		return d.Name, s.tx.modes().isolation, nil
	case setting.KeyTxReadOnly:
		return d.Name, onOff[s.tx.modes().readOnly], nil
	case setting.KeyTxDeferrable:
		return d.Name, onOff[s.tx.modes().deferrable], nil
	case setting.KeyReady:
		return d.Name, "on", s.cfg.Node.Ready()
	case setting.KeyRole:
		return d.Name, s.role(), s.cfg.Node.Reads()
	case setting.KeyNodes:
		if s.cfg.Nodes != nil {
			return d.Name, s.cfg.Nodes(), nil
		}
	case setting.KeyReplicaLag:
		return d.Name, s.cfg.SingleWriter.lagMillis(), nil
	case setting.KeyPosition:
		return d.Name, s.position(), nil
	}
	return s.settings.Get(name)
}

// role is what a client may give a node that answers reads: all, or no writes, and
// why not. A driver's probe asks for it, so the words are part of the interface.
func (s *Session) role() string {
	switch {
	case s.cfg.SingleWriter.Standby:
		return "standby"
	case !s.cfg.Node.HearsMajority():
		return "no majority"
	case s.cfg.readOnly(), s.cfg.Leaving != nil && s.cfg.Leaving():
		return "read-only"
	case s.settings.Cached.ReadOnly:
		return "writer, read-only by choice"
	default:
		return "writer"
	}
}

// showCommand is SHOW.
func (s *Session) showCommand(node *ast.Show, out Output, describe bool, p *portal) (string, error) {
	rows := []types.Row{nil}
	if strings.EqualFold(node.Name, "all") {
		rows = s.allSettings()
	} else {
		_, value, err := s.show(node.Name)
		if err != nil {
			return "", err
		}
		rows[0] = types.Row{value}
	}
	result := Result{Columns: s.statements.showColumns(node), Style: s.Style(), Describe: describe}
	if p != nil {
		result.Formats = p.formats
	}
	out.Begin(result)
	for _, row := range rows {
		if err := out.Row(row); err != nil {
			return "", err
		}
	}
	return "SHOW", nil
}

func (s *Session) allSettings() []types.Row {
	var rows []types.Row
	for _, d := range s.settings.Defs.Sorted() {
		_, value, err := s.show(d.Name)
		if err != nil {
			value = "off" // simnode.ready and simnode.role of a node that is not
		}
		rows = append(rows, types.Row{d.Name, value, d.Description})
	}
	return slices.Clip(rows)
}
