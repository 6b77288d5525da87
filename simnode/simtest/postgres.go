package simtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode"
)

// servers has the PostgreSQL servers by their DSN. It belongs to the process, as their templates do.
var servers onceMap[string, *server]

// server is a PostgreSQL server on which this process keeps databases. It is never closed.
type server struct {
	owner *scratchdb.Owner
	// credentials is a URL with the user and the password, for redactedError.
	credentials string
}

// target chooses between the simulated storage and a server, or ends the test.
func (s settings) target(t testing.TB) target {
	t.Helper()
	simulated := target{virtualTime: inBubble(), dsql: s.cluster.DSQL, version: s.cluster.ServerVersion, database: s.cluster.Database}
	if s.postgres == "" {
		return simulated
	}
	source := postgresVariable
	if s.postgresByOption {
		source = "OnPostgres"
	}
	if feature := simulatedOnly(s.cluster, simulated.virtualTime); feature != "" {
		if s.postgresByOption {
			t.Fatalf("simtest: OnPostgres: %s needs the simulated storage", feature)
		}
		t.Logf("simtest: this test ignores %s: %s needs the simulated storage", postgresVariable, feature)
		return simulated
	}
	server, err := servers.get(s.postgres, func() (*server, error) { return openServer(s.postgres) })
	if err != nil {
		t.Fatalf("simtest: %s: %v", source, err)
	}
	return target{server: server}
}

// simulatedOnly names a feature of a test that doesn't work in front of a server, or returns "".
func simulatedOnly(cfg simnode.Config, virtualTime bool) string {
	switch {
	case virtualTime:
		return "testing/synctest"
	case cfg.DSQL:
		return "DSQL"
	case cfg.Database != "":
		return "Database"
	case cfg.SingleWriter:
		return "Config.SingleWriter"
	case cfg.Aurora:
		return "Config.Aurora"
	case cfg.Image != nil:
		return "Config.Image"
	case len(cfg.Roles) > 0:
		return "Config.Roles"
	case cfg.Sabotage != 0:
		return "Config.Sabotage"
	case cfg.SequenceBlocks:
		return "Config.SequenceBlocks"
	case cfg.StatementMemoryBytes != 0:
		return "Config.StatementMemoryBytes"
	case cfg.Now != nil:
		return "Config.Now"
	}
	return ""
}

func openServer(name string) (*server, error) {
	config, err := scratchdb.ParseDSN(name)
	if err != nil {
		return nil, err
	}
	credentials := url.URL{Scheme: "postgres", User: url.UserPassword(config.User, config.Password), Host: "server"}
	s := &server{credentials: credentials.String()}
	if s.owner, err = scratchdb.Open(context.Background(), name, "test"); err != nil {
		return nil, redactedError{err, s.credentials}
	}
	return s, nil
}

// newDatabase copies a template for a test, and returns the copy's Scope. "" is an empty template.
func (s *server) newDatabase(t testing.TB, template string) *scratchdb.Scope {
	t.Helper()
	name, err := s.owner.Create(context.Background(), cmp.Or(template, scratchdb.DefaultTemplate))
	if err != nil {
		t.Fatalf("simtest: %v", err)
	}
	t.Cleanup(func() {
		if err := s.owner.Drop(context.Background(), name); err != nil {
			t.Errorf("simtest: %v", err)
		}
	})
	return s.owner.Scope(name)
}

// buildTemplate runs migrate in a new database, and returns that database's name.
func (s *server) buildTemplate(ctx context.Context, migrate migrateFunc) (template string, err error) {
	name, err := s.owner.Create(ctx, scratchdb.DefaultTemplate)
	if err != nil {
		return "", err
	}
	defer func() {
		if template == "" { // also after a panic
			err = errors.Join(err, s.owner.Drop(ctx, name))
		}
	}()
	if err := migrateOn(ctx, s.owner.Scope(name), migrate); err != nil {
		return "", err
	}
	if err := s.owner.KeepAsTemplate(ctx, name); err != nil {
		return "", err
	}
	return name, nil
}

// migrateOn runs migrate through a node. The function so gets a URL of the same form as on the
// simulated storage, and the connections that it leaves open end with the node.
func migrateOn(ctx context.Context, scope *scratchdb.Scope, migrate migrateFunc) error {
	sim, err := friend.Of((*simnode.Sim)(nil)).StartIn(ctx, simnode.Config{Nodes: 1}, scope)
	if err != nil {
		return err
	}
	defer sim.Close()
	err = migrate(ctx, sim.DSN())
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Routine == "CreateRole" && refusal.Code == "42710" { // duplicate_object
		return fmt.Errorf("%w; roles belong to the whole server, which other schemas and packages share, so create a role only if it doesn't exist", err)
	}
	return err
}

// redactedError is an error of the user's code, which may quote the database's URL, without the password.
type redactedError struct {
	err error
	url string
}

func (e redactedError) Error() string { return dsn.HidePassword(e.url, e.err.Error()) }
func (e redactedError) Unwrap() error { return e.err }
