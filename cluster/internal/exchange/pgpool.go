package exchange

// This file has what an exchange does for Pgpool-II in its replication modes. The driver seldom knows that
// it talks to one, so it acts only after an unusual response.

// ForgetFailedRead is called after an error of the server. It removes the failed statement from the cache
// if Pgpool-II may have taken it for a read. In its replication modes, Pgpool-II prepares a read on one
// server, but after an error binds it on all. It then ends the session, and may detach a server.
//
// pgx forgets every statement that fails. Writes stay prepared here, because conflicts and duplicate keys
// are frequent.
func (x *Exchange) ForgetFailedRead() {
	if !x.Conn.Node.MayBeReplicatingPgpool() {
		return
	}
	b, batch := x.Task.(*Batch)
	switch {
	case batch:
		b.dropFailedRead(x.Conn)
	case x.Result.Named && !x.Info.Changes:
		x.Conn.Stmts.Drop(x.SQL)
	}
}
