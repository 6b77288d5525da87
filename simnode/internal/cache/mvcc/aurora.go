package mvcc

// SetAurora says whether the transaction's catalog has the functions of Aurora PostgreSQL.
func (t *Txn) SetAurora(on bool) { t.aurora = on }

// Aurora returns what SetAurora has set. Package catalog asks for it.
func (t *Txn) Aurora() bool { return t.aurora }
