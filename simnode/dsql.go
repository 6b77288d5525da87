package simnode

import (
	"github.com/anywriter/anywriter/simnode/internal/dsql"
	"github.com/anywriter/anywriter/simnode/internal/dsql/system"
)

// newDSQL returns the service of a cluster with Config.DSQL.
func (s *Sim) newDSQL() *dsql.Service { return dsql.New(s.engine, new(system.System)) }
