package doctor

import "github.com/anywriter/anywriter/cmd/anywriter/internal/status"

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
