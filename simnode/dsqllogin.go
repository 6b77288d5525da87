package simnode

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/dsql/login"
	"github.com/anywriter/anywriter/simnode/internal/dsql/system"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/server/wire"
)

// RootCertificate returns, as PEM, the certificate of the authority that has signed the nodes'
// certificate with Config.DSQL. A client that trusts it can verify the names localhost, 127.0.0.1 and
// ::1. It is the same for all clusters of a process, and new in each process.
func RootCertificate() []byte { return login.RootCertificate() }

func (c Config) validateDSQL() error {
	switch {
	case c.Image != nil && c.Image.dsql && !c.DSQL:
		return errors.New("simnode: Image comes from a cluster with DSQL, which this one lacks")
	case !c.DSQL:
		return nil
	case c.Image != nil && !c.Image.dsql:
		return errors.New("simnode: DSQL is set, but Image comes from a cluster without it")
	case c.Postgres != "":
		return errors.New("simnode: DSQL needs the simulated storage, not Postgres")
	case c.SingleWriter:
		return errors.New("simnode: DSQL is set together with SingleWriter or Aurora, but every endpoint of DSQL writes")
	case c.Mode == Eventual:
		return errors.New("simnode: DSQL is set together with Eventual, but DSQL is strongly consistent")
	case len(c.Roles) > 0:
		return errors.New("simnode: DSQL is set together with Roles, but DSQL has no passwords or superusers: use CREATE ROLE and AWS IAM GRANT")
	case c.SequenceBlocks:
		return errors.New("simnode: DSQL is set together with SequenceBlocks, but on DSQL each sequence has its own CACHE")
	}
	return nil
}

// maintenancePassword lets the bootstrap role into a cluster with Config.DSQL. No client is told it.
var maintenancePassword = sync.OnceValue(rand.Text)

// MaintenanceUser returns the login to a cluster with Config.DSQL for the tools' own SQL. Its sessions
// are a superuser's, on the plain engine: DSQL's refusals and limits don't hold for them.
func (testAPI) MaintenanceUser() *url.Userinfo {
	return url.UserPassword(catalog.Bootstrap, maintenancePassword())
}

// AdvanceClockExceptForTokens is Sim.AdvanceClock for a client that doesn't know of the jump, and goes
// on signing its tokens with the real time.
func (testAPI) AdvanceClockExceptForTokens(s *Sim, d time.Duration) error {
	s.tokenDelay.Add(int64(d))
	return s.AdvanceClock(d)
}

// serveAsDSQL gives a node's server DSQL's login. cfg is that of the node's sessions.
func (n *Node) serveAsDSQL(clients *wire.Config, cfg session.Config) {
	clients.MaxMessageBytes = login.MaxMessageBytes
	clients.Gateway = &wire.Gateway{Certificate: login.Certificate, Admit: n.sim.admitToDSQL, Admin: system.Admin, MaxAge: login.MaxConnectionAge}
	open := clients.Open
	cfg.Engine, cfg.Service = nil, nil
	clients.Open = func(ctx context.Context, start session.Startup) (wire.Session, error) {
		if start.User != catalog.Bootstrap {
			return open(ctx, start)
		}
		plain := cfg
		plain.Engine = session.NewSQL()
		maintenance, err := session.NewFactory(plain)
		if err != nil {
			return nil, err
		}
		return n.opener(maintenance)(ctx, start)
	}
}

// admitToDSQL is wire.Gateway.Admit.
func (s *Sim) admitToDSQL(user, database, password string, settings []session.Parameter) ([]session.Parameter, error) {
	mayLogIn := user == system.Admin
	if user == catalog.Bootstrap {
		mayLogIn = password == maintenancePassword()
	} else if !mayLogIn {
		s.withNewest(func(r catalog.Reader) {
			role := catalog.StoredRole(r, user)
			mayLogIn = role != nil && role.Login && system.Mapped(r, user)
		})
	}
	return login.WithoutClusterID(settings), login.Check(database, password, mayLogIn, s.sqlTime().Add(-time.Duration(s.tokenDelay.Load())))
}
