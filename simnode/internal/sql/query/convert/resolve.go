package convert

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Candidate is a function or operator that a call could mean.
type Candidate struct {
	Proc *pgdata.Proc
	Op   *pgdata.Operator // nil for a function
	// Args are the declared types, one for each input: a variadic function's last one is
	// repeated.
	Args []types.OID
	// Spread says that the inputs from the last declared parameter on are its elements.
	Spread bool
	// Order has, for each declared parameter, the input that is meant for it, -1 for its
	// default; nil: in order, without defaults.
	Order []int
}

// choose picks among candidates by the rules of the PostgreSQL manual 10.2 step 3 and
// 10.3 step 4. It returns those that are left: one, none (nothing fits) or several
// (ambiguous).
func (v *Converter) choose(candidates []Candidate, inputs []types.OID) []Candidate {
	return v.prefer(keep(candidates, func(c Candidate) bool { return v.accepts(c.Args, inputs) }), inputs)
}

// accepts reports whether the inputs convert implicitly to some declared types.
func (v *Converter) accepts(declared, inputs []types.OID) bool {
	for i, t := range declared {
		if !v.CanCoerce(inputs[i], t, types.Implicit) {
			return false
		}
	}
	_, _, ok := v.Elements(declared, inputs)
	return ok
}

// prefer is choose for candidates that all accept the inputs.
func (v *Converter) prefer(left []Candidate, inputs []types.OID) []Candidate {
	if len(left) <= 1 {
		return left
	}
	bases := make([]types.OID, len(inputs))
	for i, t := range inputs {
		bases[i] = v.values.BaseType(t)
	}
	// Most exact matches.
	left = best(left, func(c Candidate) int { return exactMatches(c.Args, bases) })
	if len(left) == 1 {
		return left
	}
	// Most preferred types where a conversion is needed.
	left = best(left, func(c Candidate) int { return v.preferredMatches(c.Args, bases) })
	if len(left) == 1 {
		return left
	}
	return v.chooseUnknown(left, bases)
}

func exactMatches(args, inputs []types.OID) int {
	n := 0
	for i, t := range args {
		if inputs[i] != types.Unknown && t == inputs[i] {
			n++
		}
	}
	return n
}

func (v *Converter) preferredMatches(args, inputs []types.OID) int {
	n := 0
	for i, t := range args {
		if inputs[i] == types.Unknown {
			continue
		}
		have := v.values.Info(t)
		if t == inputs[i] || have.Preferred && have.Category == v.values.Info(inputs[i]).Category {
			n++
		}
	}
	return n
}

// chooseUnknown decides by the categories that candidates accept where the input
// is an unknown literal.
func (v *Converter) chooseUnknown(left []Candidate, inputs []types.OID) []Candidate {
	if !slices.Contains(inputs, types.Unknown) {
		return left
	}
	if narrowed, ok := v.byCategory(left, inputs); ok {
		left = narrowed
		if len(left) == 1 {
			return left
		}
	}
	return v.assumeSame(left, inputs)
}

// byCategory is the rule of the string category. ok is false if a position stays
// without a category.
func (v *Converter) byCategory(left []Candidate, inputs []types.OID) (out []Candidate, ok bool) {
	wanted := make([]types.Category, len(inputs))
	preferred := make([]bool, len(inputs))
	for i, in := range inputs {
		if in != types.Unknown {
			continue
		}
		clash := false
		for _, c := range left {
			info := v.values.Info(c.Args[i])
			switch {
			case wanted[i] == 0:
				wanted[i], preferred[i] = info.Category, info.Preferred
			case info.Category == wanted[i]:
				preferred[i] = preferred[i] || info.Preferred
			case info.Category == types.CategoryString:
				wanted[i], preferred[i] = info.Category, info.Preferred
			default:
				clash = true
			}
		}
		if clash && wanted[i] != types.CategoryString {
			return nil, false
		}
	}
	out = keep(left, func(c Candidate) bool {
		for i, t := range c.Args {
			if inputs[i] != types.Unknown {
				continue
			}
			info := v.values.Info(t)
			if info.Category != wanted[i] || preferred[i] && !info.Preferred {
				return false
			}
		}
		return true
	})
	return out, len(out) > 0
}

// assumeSame takes unknown inputs to be of the one type that all others have.
func (v *Converter) assumeSame(left []Candidate, inputs []types.OID) []Candidate {
	known := types.Unknown
	for _, t := range inputs {
		if t == types.Unknown {
			continue
		}
		if known != types.Unknown && known != t {
			return left
		}
		known = t
	}
	if known == types.Unknown {
		return left
	}
	fits := keep(left, func(c Candidate) bool {
		for _, t := range c.Args {
			if !v.CanCoerce(known, t, types.Implicit) {
				return false
			}
		}
		_, _, ok := v.Elements(c.Args, slices.Repeat([]types.OID{known}, len(c.Args)))
		return ok
	})
	if len(fits) == 1 {
		return fits
	}
	return left
}

func keep[C any](cs []C, ok func(C) bool) []C {
	var out []C
	for _, c := range cs {
		if ok(c) {
			out = append(out, c)
		}
	}
	return out
}

// best keeps the candidates with the highest score.
func best[C any](cs []C, score func(C) int) []C {
	top := -1
	var out []C
	for _, c := range cs {
		switch n := score(c); {
		case n > top:
			top, out = n, append(out[:0:0], c)
		case n == top:
			out = append(out, c)
		}
	}
	return out
}

// Function picks among the functions of a name. ok is false if nothing fits, with err for
// an ambiguity.
func (v *Converter) Function(procs []*pgdata.Proc, text func() string, inputs []types.OID, w Written, position int32) (c Candidate, ok bool, err error) {
	var candidates []Candidate
	for _, p := range procs {
		if c, ok := fit(p, len(inputs), w); ok {
			candidates = append(candidates, c)
		}
	}
	candidates = v.withoutShadowed(candidates)
	for _, c := range candidates {
		if slices.Equal(c.Args, inputs) {
			return c, true, nil
		}
	}
	switch left := v.choose(candidates, inputs); len(left) {
	case 0:
		return Candidate{}, false, nil
	case 1:
		return left[0], true, nil
	default:
		return Candidate{}, false, sqlerr.New("42725", "function %s is not unique", text()).
			WithHint("Could not choose a best candidate function. You might need to add explicit type casts.").At(position)
	}
}

// CallText writes a function with its argument types, for messages.
func (v *Converter) CallText(name string, inputs []types.OID, w Written) string {
	parts := make([]string, len(inputs))
	for i, t := range inputs {
		parts[i] = v.NameOf(t)
		if i < len(w.Names) && w.Names[i] != "" {
			parts[i] = w.Names[i] + " => " + parts[i]
		}
	}
	return name + "(" + strings.Join(parts, ", ") + ")"
}
