package doctor

import (
	"slices"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/engine"
)

// record shows what the server of a mesh has recorded about its part.
func record(n status.Node) []Finding {
	if n.Record == "" {
		return nil
	}
	return []Finding{{Level: Note, What: "Its record of the one writer: " + n.Record + "."}}
}

// meshWarnings says what keeps the servers of a mesh from electing another writer.
func meshWarnings(r status.Report) (out []Finding) {
	for _, w := range r.MeshWarnings {
		out = append(out, warning(w.What, w.Remedy))
	}
	return out
}

// isMesh also holds if the program spreads its writes, and so elects no writer.
func (e *examination) isMesh(r status.Report) bool {
	return r.Placement.Elected || e.config.Settings.Engine == "mesh" || slices.ContainsFunc(r.Nodes, func(n status.Node) bool {
		profile, _ := engine.ByName(n.Engine)
		return profile.Mesh
	})
}

// failover finds a failover_delay that can elect no server, as after a handover without --keep-writable.
func (e *examination) failover(r status.Report) []Finding {
	if e.config.Settings.FailoverDelay == 0 || !r.Placement.Elected || len(r.Writes) != 1 {
		return nil
	}
	reserves := slices.DeleteFunc(slices.Clone(r.Nodes), func(n status.Node) bool { return n.Record == "" || n.Addr == r.Writes[0] })
	if len(reserves) == 0 || slices.ContainsFunc(reserves, func(n status.Node) bool { return n.Role == cluster.RoleWriter && !n.Stats.Overtaken }) {
		return nil
	}
	return []Finding{problem("failover_delay is set, but no reserve is writable and can get the writes, so there is no failover.",
		"Run anywriter mesh handover --keep-writable --to "+r.Writes[0]+", which leaves the writes there and makes the reserves writable.")}
}
