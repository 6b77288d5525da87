package topology

import (
	"context"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/internal/dsn"
)

// standbysRemedy names the keys with which a program may work on standbys alone.
func standbysRemedy(settings *dsn.Settings) string {
	const remedy = "if this DB is meant for standbys, set target_session_attrs=standby"
	if settings.ReadFrom != dsn.ReadFromWriters {
		return remedy
	}
	return remedy + "; if the program has a DB for each server, whatever its role, set read_from=any (Ping still needs a writer then)"
}

// explainStandbys adds to the error of a search that a writer may not be what the program wants. A
// list of standbys looks like a failover, so the driver can't decide that itself.
func (s *search) explainStandbys(e *UnavailableError) {
	t := s.topology
	if t.settings.OnlyStandbys() {
		e.Writes = false
		return
	}
	isStandby := func(n *Node) bool { return n.Role().Reason == role.ReasonRecovery }
	members := t.Members()
	first := slices.IndexFunc(members, isStandby)
	if first < 0 || t.HadWriter() || slices.ContainsFunc(s.suitable(), isStandby) {
		return
	}
	for i := range e.Nodes {
		if e.Nodes[i].Addr == members[first].addr {
			e.Nodes[i].Reason += "; " + standbysRemedy(&t.settings)
		}
	}
	if t.OnlyStandbys("") && t.standbysReported.CompareAndSwap(false, true) {
		t.events.Warn("the list has only standbys, and an operation has waited for a writer; " + standbysRemedy(&t.settings))
	}
}

// looksPastStandby reports whether a read may leave the one standby of prefer_replicas, because it
// asks for a second node: the standby lacks the writes of its causality token.
func (s *search) looksPastStandby() bool {
	return s.StrictAvoidReason != "" && s.view.standby != "" && s.kind.Access == nodestate.Read && !s.topology.settings.OnlyStandbys()
}

// loginDefaultQuery returns the value that default_transaction_read_only would have without any SET. A
// standby needn't read the view, which takes a millisecond.
const loginDefaultQuery = "select case when pg_catalog.pg_is_in_recovery() then 'on' else " +
	"(select s.reset_val from pg_catalog.pg_settings s where s.name = 'default_transaction_read_only') end"

// poolerDefaultQuery is loginDefaultQuery for a pooler whose login has reported "on". The pooler may have run a SET
// before that, as with PgBouncer's connect_query. Without any SET its report is out of date.
//
// With a login hook, a connect_query thus makes a primary count as read-only only if the pooler reports the
// parameter, which needs PostgreSQL 14. PgBouncer keeps reporting the value of its first server session until
// it is restarted. If that was on, a hook's own setting counts too.
const poolerDefaultQuery = "select case when pg_catalog.pg_is_in_recovery() then 'on' else " +
	"(select case when s.source = 'session' then 'on' else s.reset_val end " +
	"from pg_catalog.pg_settings s where s.name = 'default_transaction_read_only') end"

// queryRoleAtLogin is queryRole for target_session_attrs=read-only. libpq judges a server before any hook, so
// ClientReadOnly says whether a writer's new sessions are read-only, whatever this one has set since.
func (n *Node) queryRoleAtLogin(ctx context.Context, c *inspector, trial bool, optional []*optionalQuery) (role.SelfReport, error) {
	profile, reported, loginDefault := n.Profile(), c.roleParameters().readOnlyDefault, &c.known.loginDefault
	conn, inPool := c.pg.CustomData()[connKey].(*Conn)
	mayHaveChanged := hook.HasLoginHooks(c.pg) || inPool && conn.mayHaveSettings()
	untold := !profile.Roles && reported == ""
	loginDefault.sql, loginDefault.row = loginDefaultQuery, nil
	beforeHooks := reported
	if hook.HasLoginHooks(c.pg) {
		beforeHooks = hook.ReadOnlyDefaultAtLogin(c.pg)
	}
	if beforeHooks == "on" && c.nodeOrPIDShowsPooler() {
		loginDefault.sql = poolerDefaultQuery
	}
	if profile.Processes && (mayHaveChanged || untold) && !time.Now().Before(loginDefault.next) {
		optional = append(slices.Clip(optional), loginDefault)
	}
	selfReport, err := n.querySessionRole(ctx, c, trial, optional...)
	switch atLogin := hook.ReadOnlyDefaultAtLogin(c.pg); {
	case selfReport.Role != role.Writer:
	case len(loginDefault.row) == 1:
		selfReport.ClientReadOnly = string(loginDefault.row[0]) == "on"
	case atLogin != "":
		selfReport.ClientReadOnly = atLogin == "on"
	case !profile.Roles:
		selfReport.ClientReadOnly = c.roleParameters().readOnlyDefault == "on"
	}
	return selfReport, err
}
