package session

import (
	"strconv"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// SingleWriter is the place of one life of a node in a cluster with a single writer. The zero
// value is a node of a cluster in which all nodes write.
type SingleWriter struct {
	// Endpoint is the address of the cluster endpoint.
	Endpoint string
	// Standby is set on a replica. Config.ReadOnly must then return true.
	Standby bool
	// Lag returns the age of the oldest commit that a replica lacks.
	Lag func() time.Duration
	// Aurora is nil unless the node answers as Aurora PostgreSQL.
	Aurora core.Aurora
}

// settings adds what tells clients of the node's place.
func (w SingleWriter) settings(c setting.Catalogue) setting.Catalogue {
	if w.Endpoint != "" {
		c = c.WithSingleWriter(w.Endpoint, w.Standby)
	}
	if w.Aurora != nil {
		c = c.WithAurora()
	}
	return c
}

// lagMillis is the value of simnode.replica_lag_ms.
func (w SingleWriter) lagMillis() string {
	if !w.Standby {
		return "0"
	}
	return strconv.FormatInt(w.Lag().Milliseconds(), 10)
}

// Aurora is for core.Context.Aurora.
func (s backend) Aurora() core.Aurora { return s.cfg.SingleWriter.Aurora }

// rowExclusiveMode is the strongest mode of ast.LockTable that a standby grants.
const rowExclusiveMode = 3

// standbyRefuses returns the error for a command that a read-only transaction may run, but a
// standby may not. See the PostgreSQL manual, 27.4.1.
func (s *Session) standbyRefuses(command ast.Utility) error {
	if !s.cfg.SingleWriter.Standby {
		return nil
	}
	refused := false
	switch c := command.(type) {
	case *ast.Listen, *ast.Notify:
		refused = true
	case *ast.Maintenance:
		refused = c.Command != "CHECKPOINT"
	case *ast.LockTable:
		refused = c.Mode > rowExclusiveMode
	}
	if refused {
		return sqlerr.New("25006", "cannot execute %s during recovery", command.Tag())
	}
	return nil
}
