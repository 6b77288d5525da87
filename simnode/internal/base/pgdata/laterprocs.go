package pgdata

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
)

// laterOnce has the functions that each version after 15 has added, or given other parameters.
// TestVersion16To18Procs -write writes its tables.
var laterOnce = sync.OnceValue(func() *procTable {
	t := &procTable{byOID: map[OID]*Proc{}, byName: map[string][]*Proc{}}
	for _, v := range []Version{16, 17, 18} {
		lines(fmt.Sprintf("later/procs%d", v), 16, func(l line) {
			p := l.proc()
			p.Since = v
			t.byOID[p.OID] = cmp.Or(t.byOID[p.OID], p)
			t.byName[p.Name] = append(t.byName[p.Name], p)
		})
	}
	return t
})

// LaterProcsNamed lists the functions of a name that came after PostgreSQL 15, the oldest first.
// The result must not be changed.
func LaterProcsNamed(name string) []*Proc { return laterOnce().byName[name] }

// ProcsNamed lists the functions of a name in that version. The result must not be changed.
func (v Version) ProcsNamed(name string) []*Proc {
	out := slices.Clip(ProcsNamed(name))
	for _, p := range LaterProcsNamed(name) {
		if p.Since <= v {
			out = withLater(out, p)
		}
	}
	return out
}

// ProcByOID finds a function, with the names that its parameters have in the version; nil if there is none.
func (v Version) ProcByOID(oid OID) *Proc {
	first := ProcByOID(oid)
	if first == nil {
		return nil
	}
	for _, p := range v.ProcsNamed(first.Name) {
		if p.OID == oid {
			return p
		}
	}
	return first
}

// withLater adds a later function to those of its name. If it only names the parameters of an older
// function, it replaces that one. If it adds parameters, the older function stays alone, because
// the code ignores them.
func withLater(procs []*Proc, later *Proc) []*Proc {
	i := slices.IndexFunc(procs, func(p *Proc) bool {
		return p.OID == later.OID && slices.Equal(p.Args, later.Args[:min(len(p.Args), len(later.Args))])
	})
	switch {
	case i < 0:
		return append(procs, later)
	case len(later.Args) == len(procs[i].Args):
		procs = slices.Clone(procs)
		procs[i] = later
	}
	return procs
}
