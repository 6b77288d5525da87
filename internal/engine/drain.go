package engine

// DrainSlot names the temporary replication slot by which an operator asks that a server get no new work. Only a
// role that may replicate can create a slot. A temporary one shows in all databases, and ends with its session.
const DrainSlot = "anywriter_drain"

// DrainQuery returns DrainSlot while the server has that slot, and otherwise no row.
const DrainQuery = "select slot_name as anywriter_probe from pg_catalog.pg_replication_slots where slot_name = '" + DrainSlot + "' and temporary"

// CanDrain reports whether the driver asks the engine's servers for DrainSlot. Those are PostgreSQL and its meshes.
func (p *Profile) CanDrain() bool { return p.IsPlainPostgres() || p.Mesh }
