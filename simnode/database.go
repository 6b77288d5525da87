package simnode

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// defaultDatabase is the database for clients that every cluster begins with.
const defaultDatabase = "postgres"

// database returns the name of the database in DSN.
func (s *Sim) database() string {
	if s.postgres != nil {
		return s.postgres.Database()
	}
	return s.cfg.Database
}

func (c Config) validateDatabase() error {
	const maxNameBytes = 63
	switch name := c.Database; {
	case name != "" && c.Postgres != "":
		return errors.New("simnode: Database is set together with Postgres, which names its own")
	case name != defaultDatabase && c.DSQL:
		return errors.New("simnode: Database is set, but the only database of DSQL is postgres")
	case name == "template0":
		return errors.New("simnode: Database is template0, which accepts no connections")
	case len(name) > maxNameBytes || !utf8.ValidString(name) || strings.ContainsAny(name, "/\x00"):
		// The error doesn't quote the value, which may be a URL with a password.
		return fmt.Errorf("simnode: Database must be a name such as shop: at most %d bytes of UTF-8, without a slash", maxNameBytes)
	}
	return nil
}

// imageWithDatabase returns c.Image, which may be nil, with the database c.Database. A cluster of its own
// adds that database, so that every node has it from the start, even one that lags.
func (c Config) imageWithDatabase(ctx context.Context) (_ *Image, err error) {
	if c.Postgres != "" || c.Database == defaultDatabase || c.Image != nil && c.Image.database == c.Database {
		return c.Image, nil
	}
	s, err := Start(ctx, Config{Nodes: 1, InMemory: true, Image: c.Image, ServerVersion: c.ServerVersion})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	login := session.Startup{User: catalog.Bootstrap, Database: s.database(), PID: 1, Client: noClient{}, Terminate: func() {}}
	admin, err := s.Node(1).process.Load().sessions.Open(ctx, login)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	const duplicateDatabase = "42P04"
	err = admin.Query(ctx, "create database "+catalog.QuoteIdentifier(c.Database), noClient{})
	if err == nil || sqlerr.HasCode(err, duplicateDatabase) {
		return s.Image(ctx)
	}
	return nil, err
}

// noClient discards the response to a command that returns no rows.
type noClient struct{ session.Output }

func (noClient) Complete(string)      {}
func (noClient) Notice(*sqlerr.Error) {}
