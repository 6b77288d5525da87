package handover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
)

// remains names a survivor's links with a lost server. No catalog says which server is at the other end
// of a link, and a survivor may have links with others, such as a slot for change data capture.
type remains struct {
	// Subscriptions has the subscriptions to the lost server, and Slots the slots that the lost server has read.
	Subscriptions []string `json:"subscriptions,omitempty"`
	Slots         []string `json:"slots,omitempty"`
	// DoubtfulSlots has the slots without a live reader, if the lost server's can't be told from the others.
	// The operator must drop the right ones.
	DoubtfulSlots []string `json:"doubtful_slots,omitempty"`
}

// subscriptionsOn returns those of the subscriptions that still exist.
func (r remains) subscriptionsOn(s *mesh.Server) []mesh.Subscription {
	return slices.DeleteFunc(slices.Clone(s.Links.Subscriptions), func(sub mesh.Subscription) bool { return !slices.Contains(r.Subscriptions, sub.Name) })
}

// findRemains finds a survivor's subscriptions and slots for the lost server. It fails if the lost server still replicates
// with the survivor, or if the subscription to it can't be identified.
func (d *database) findRemains(ctx context.Context, s *mesh.Server, lost string) (r remains, err error) {
	subscriptions, err := d.subscriptionsToLost(ctx, s, lost)
	if err != nil {
		return r, err
	}
	isConnected := false
	for _, sub := range subscriptions {
		r.Subscriptions = append(r.Subscriptions, sub.Name)
		hasWorker, err := hasWorker(ctx, s, sub)
		if err != nil {
			return r, err
		}
		isConnected = isConnected || hasWorker
	}
	unread := d.slotsOfUnlisted(s)
	dead, err := deadSlots(ctx, s, unread)
	switch {
	case isConnected && len(unread) > 0 && len(dead) == 0:
		return r, fmt.Errorf("%s doesn't answer this command, but it still replicates with %s; stop it, or repair the path to it", lost, s.Name)
	case len(dead) == len(subscriptions): // as many as the lost server is likely to have had
		r.Slots = dead
	default:
		r.DoubtfulSlots = dead
	}
	return r, err
}

// slotsOfUnlisted returns those of a survivor's slots that may belong to subscriptions of servers which aren't listed.
func (d *database) slotsOfUnlisted(s *mesh.Server) []string {
	return slices.DeleteFunc(d.UnreadSlots(s), func(name string) bool {
		return !slices.Contains([]string{"pgoutput", "pglogical_output", "spock_output"}, s.Links.Slots[name].Plugin)
	})
}

// checkSurvivorsListed fails if each survivor replicates both ways with a running server that isn't listed. That
// server may be the writer, or have the most commits. Unlike CheckComplete, it allows for a second lost server.
func (d *database) checkSurvivorsListed(ctx context.Context, remainsOf map[*mesh.Server]remains) error {
	var slot string
	for _, s := range d.members {
		r, strayFeeds := remainsOf[s], d.StrayFeeds(s)
		readsUnlisted := false
		for _, sub := range s.Links.Subscriptions {
			if slices.Contains(strayFeeds, sub.Slot) && !slices.Contains(r.Subscriptions, sub.Name) {
				isConnected, err := hasWorker(ctx, s, sub)
				if err != nil {
					return err
				}
				readsUnlisted = readsUnlisted || isConnected
			}
		}
		dead := slices.Concat(r.Slots, r.DoubtfulSlots)
		live := slices.DeleteFunc(d.slotsOfUnlisted(s), func(name string) bool { return slices.Contains(dead, name) })
		if !readsUnlisted || len(live) == 0 {
			return nil
		}
		slot = live[0] + " on " + s.Name
	}
	return fmt.Errorf("the mesh has a running server that isn't listed, which reads the slot %s; list all servers of the mesh", slot)
}

// subscriptionsToLost returns a survivor's subscriptions whose connection string has the lost server's address. If there
// is none, as when the servers know each other by other names, it takes the only subscription that leads to no survivor
// and isn't connected.
func (d *database) subscriptionsToLost(ctx context.Context, s *mesh.Server, lost string) ([]mesh.Subscription, error) {
	strayFeeds := d.StrayFeeds(s)
	var matching, strays []mesh.Subscription
	for _, sub := range s.Links.Subscriptions {
		if !slices.Contains(strayFeeds, sub.Slot) {
			continue
		}
		if providerAddress(ctx, s, sub) == lost {
			matching = append(matching, sub)
		}
		leadsToSurvivor := func(o *mesh.Server) bool {
			return slices.ContainsFunc(s.SubscriptionsTo(o), func(x mesh.Subscription) bool { return x.Name == sub.Name })
		}
		if !slices.ContainsFunc(d.Servers, leadsToSurvivor) {
			strays = append(strays, sub)
		}
	}
	if len(matching) > 0 || len(strayFeeds) == 0 {
		return matching, nil
	}
	if len(strays) == 1 {
		if isConnected, err := hasWorker(ctx, s, strays[0]); err != nil || !isConnected {
			return strays, err
		}
	}
	return nil, fmt.Errorf("the command can't tell which subscription of %s leads to %s; name the lost server as the subscription does, "+
		"in --lost and in the data source name, or wait until its connection has timed out", s.Name, lost)
}

// providerAddress returns the host and port in a subscription's connection string, or "" if the role may not read
// that, or it names files of the server. It drops all errors, which could quote a password.
func providerAddress(ctx context.Context, s *mesh.Server, sub mesh.Subscription) string {
	sql := "select subconninfo from pg_subscription where oid::int8 = $1::int8"
	if sub.Extension != "" {
		sql = strings.ReplaceAll("select if_dsn from @.subscription join @.node_interface on if_id = sub_origin_if where sub_id::int8 = $1::int8", "@", sub.Extension)
	}
	conninfo, err := mesh.Value[string](ctx, s, sql, sub.ID)
	if err != nil {
		return ""
	}
	config, err := pgconn.ParseConfig(conninfo)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port)))
}

// workersSQL returns the processes that apply a subscription, whose ID is $1.
func workersSQL(sub mesh.Subscription) string {
	if sub.Extension == "" {
		return "select pid from pg_stat_subscription where subid::int8 = $1::int8 and received_lsn is not null"
	}
	return "select pid from pg_stat_activity where datname = current_database() and application_name like '" + sub.Extension + " apply %:' || $1::int8"
}

func hasWorker(ctx context.Context, s *mesh.Server, sub mesh.Subscription) (bool, error) {
	return mesh.Value[bool](ctx, s, "select exists ("+workersSQL(sub)+")", sub.ID)
}

// confirmTime is how long a live reader may take to confirm a marker. An idle one needs milliseconds, and
// a busy one about a second.
const confirmTime = 3 * time.Second

// deadSlots returns those of a server's slots whose readers don't confirm a new marker.
func deadSlots(ctx context.Context, s *mesh.Server, names []string) ([]string, error) {
	marker, err := s.Mark(ctx)
	if err != nil {
		return nil, err
	}
	names = slices.Clone(names)
	err = mesh.Await(ctx, confirmTime, func(string, ...any) {}, func() (string, error) {
		err := s.Refresh(ctx)
		names = slices.DeleteFunc(names, func(name string) bool { return s.Report.Slots[name].Confirmed >= marker })
		if slices.ContainsFunc(names, func(name string) bool { return s.Report.Slots[name].Active }) {
			return "the readers", err
		}
		return "", err
	})
	if _, timedOut := errors.AsType[*mesh.TimeoutError](err); timedOut {
		err = nil
	}
	return names, err
}

// The verbs of alterSQL.
const (
	enable  = "enable"
	disable = "disable"
	drop    = "drop"
)

// alterSQL returns the statements that enable, disable or drop a subscription whose provider is gone.
func alterSQL(sub mesh.Subscription, verb string) string {
	name, alter := mesh.Literal(sub.Name), "alter subscription "+pgx.Identifier{sub.Name}.Sanitize()
	switch {
	case sub.Extension == "spock":
		return "select spock.sub_" + verb + "(" + name + ")"
	case sub.Extension != "" && verb == drop:
		return "select pglogical.drop_subscription(" + name + ")"
	case sub.Extension != "":
		return "select pglogical.alter_subscription_" + verb + "(" + name + ")"
	case verb == drop: // with a slot, the drop would have to reach the provider
		return alter + " disable; " + alter + " set (slot_name = none); drop subscription " + pgx.Identifier{sub.Name}.Sanitize()
	default:
		return alter + " " + verb
	}
}

// dropsLinks is the privilege to change subscriptions, and to end and drop slots.
func dropsLinks() mesh.Privilege {
	return mesh.Privilege(`select format('ALTER ROLE %I REPLICATION', current_user) from pg_roles where rolname = current_user and not (rolsuper or rolreplication)
	union select format('GRANT pg_signal_backend TO %I', current_user) where not pg_has_role('pg_signal_backend', 'usage')
	union select ` + mesh.GrantRoleSQL("subowner") + ` from pg_subscription join pg_database d on d.oid = subdbid
	where datname = current_database() and not pg_has_role(subowner, 'usage')`)
}

// dropSlot drops a slot. It first ends the slot's process, which would keep a silent reader's slot active until
// wal_sender_timeout.
func dropSlot(ctx context.Context, s *mesh.Server, name string, timeout time.Duration, progress mesh.Progress) error {
	const slot = " from pg_replication_slots where slot_name = $1"
	return mesh.Await(ctx, timeout, progress, func() (string, error) {
		isActive, err := mesh.Value[bool](ctx, s, "select count(pg_terminate_backend(active_pid)) > 0"+slot, name)
		if err != nil || isActive {
			return "the process of the slot " + name + " on " + s.Name + " to end", err
		}
		return "", s.Exec(ctx, "select pg_drop_replication_slot(slot_name)"+slot, name)
	})
}
