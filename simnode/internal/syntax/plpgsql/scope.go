package plpgsql

import "strings"

// Scope is the names that a place in a body sees.
type Scope struct {
	Outer *Scope
	Label string // of the block, or the function's name
	loop  bool   // of a loop, which EXIT and CONTINUE may mean
	names map[string]*Variable
}

// Find gives the variable that names mean, and how many of them name it: the rest are
// fields. Nil: there is none.
func (s *Scope) Find(names []string) (*Variable, int) {
	for at := s; at != nil; at = at.Outer {
		if v := at.names[names[0]]; v != nil {
			return v, 1
		}
		if len(names) > 1 && at.Label != "" && at.Label == names[0] {
			if v := at.names[names[1]]; v != nil {
				return v, 2
			}
		}
	}
	return nil, 0
}

// labelled finds a block or a loop by its label.
func (s *Scope) labelled(label string) *Scope {
	for at := s; at != nil; at = at.Outer {
		if at.Label == label {
			return at
		}
	}
	return nil
}

// inLoop reports whether a loop stands around the place.
func (s *Scope) inLoop() bool {
	for at := s; at != nil; at = at.Outer {
		if at.loop {
			return true
		}
	}
	return false
}

func quoteList(names []string) string { return strings.Join(names, ".") }

// Parameters is the scope of a function whose statements see nothing but its parameters, by
// their names and as $1 and so on. Their indexes are their places.
func Parameters(sig Signature) *Scope {
	s := &Scope{Label: sig.Name, names: map[string]*Variable{}}
	for i, name := range sig.Params {
		v := &Variable{Index: i, Name: name, Given: true}
		if name != "" {
			s.names[name] = v
		}
		s.names["$"+itoa(i+1)] = v
	}
	return s
}

// Target gives what names stand for as something to assign to; nil if that is no variable.
func (s *Scope) Target(names []string) *Target {
	if names == nil {
		return nil
	}
	v, used := s.Find(names)
	if v == nil {
		return nil
	}
	out := &Target{Variable: v}
	for _, name := range names[used:] {
		out.Steps = append(out.Steps, Step{Field: name})
	}
	return out
}
