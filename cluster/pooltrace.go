package cluster

// Ended implements native.Host. It ends the trace that operation.EndTrace has left open.
func (k *checkout) Ended(err error) { k.rows.op.EndResult(err) }
