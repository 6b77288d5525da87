package prepared

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
)

// PgxCache follows the statements that pgx itself keeps for a connection, so that they can be dropped
// without those of the driver. It belongs to the connection's user. The zero value is that of empty caches.
type PgxCache struct {
	// names has the statements that pgx's cache has prepared on the server.
	names []string
	// hasOthers is set if pgx may have a statement on the server that isn't in names.
	hasOthers bool
}

// maxCachedNames keeps the messages of Drop within a socket's buffer, so that sending them can't block.
const maxCachedNames = 64

// RecordPrepare takes the name of a call of Conn.Prepare, which pgx also makes for its caches.
func (c *PgxCache) RecordPrepare(name string) {
	switch {
	case name == "":
	case strings.HasPrefix(name, cachePrefix+"_") && len(c.names) < maxCachedNames:
		c.names = append(c.names, name)
	default:
		c.hasOthers = true
	}
}

// RecordBatch takes the exec mode of a batch. pgx doesn't trace the statements that it prepares for one.
func (c *PgxCache) RecordBatch(mode pgx.QueryExecMode) {
	c.hasOthers = c.hasOthers || mode == pgx.QueryExecModeCacheStatement
}

// CanDrop reports whether all of pgx's statements are known.
func (c *PgxCache) CanDrop() bool { return !c.hasOthers }

// Drop empties pgx's caches, and closes their statements without waiting for the server. The caller must
// run a command next, whose reader skips the responses. To close a statement that the session lacks is no error.
func (c *PgxCache) Drop(conn *pgx.Conn) error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = conn.DeallocateAll(ended) // it empties the caches, and then fails on the context
	for _, name := range c.names {
		conn.PgConn().Frontend().SendClose(&pgproto3.Close{ObjectType: 'S', Name: name})
	}
	*c = PgxCache{}
	return conn.PgConn().Frontend().Flush()
}
