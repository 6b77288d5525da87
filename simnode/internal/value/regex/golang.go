package regex

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// goSyntax writes an expression for package regexp, without groups. ok is false if it
// has no such form.
func goSyntax(b *strings.Builder, n *node) (ok bool) {
	switch n.op {
	case opEmpty:
		b.WriteString(`(?:)`)
	case opChar:
		n.set.goSyntax(b)
	case opCat:
		return goSyntax(b, n.left) && goSyntax(b, n.right)
	case opAlt:
		b.WriteString("(?:")
		ok = goSyntax(b, n.left)
		b.WriteByte('|')
		ok = ok && goSyntax(b, n.right)
		b.WriteByte(')')
		return ok
	case opRepeat:
		b.WriteString("(?:")
		ok = goSyntax(b, n.left)
		b.WriteByte(')')
		if n.max == unlimited {
			fmt.Fprintf(b, "{%d,}", n.min)
		} else {
			fmt.Fprintf(b, "{%d,%d}", n.min, n.max)
		}
		return ok
	case opGroup:
		b.WriteString("(?:")
		ok = goSyntax(b, n.left)
		b.WriteByte(')')
		return ok
	case opAssert:
		sign := map[place]string{textStart: `\A`, textEnd: `\z`, lineStart: `(?m:^)`, lineEnd: `(?m:$)`}[n.place]
		b.WriteString(sign)
		return sign != ""
	default:
		return false
	}
	return true
}

func (s *set) goSyntax(b *strings.Builder) {
	if len(s.ranges) == 0 && len(s.classes) == 0 {
		if s.noNewline {
			b.WriteString(`[^\n]`)
		} else {
			b.WriteString(`(?s:.)`)
		}
		return
	}
	b.WriteString("(?:[")
	if s.negate {
		b.WriteByte('^')
	}
	for _, r := range slices.Concat(s.ranges, s.cases) {
		fmt.Fprintf(b, `\x{%x}-\x{%x}`, r.low, r.high)
	}
	for _, k := range s.classes {
		switch {
		case !k.negate:
			b.WriteString(goClasses[k.name])
		case k.name == "digit":
			b.WriteString(`\D`)
		default: // \S and \W go by Unicode here and by ASCII there
			b.WriteString(complement(k.name))
		}
	}
	if s.noNewline {
		b.WriteString(`\n`)
	}
	b.WriteString("])")
}

// complement lists what a class leaves out.
func complement(name string) string {
	if name == "word" {
		return `\x00-\x2f:-@\[-\^` + "`" + `\{-\x7f\p{M}\p{P}\p{S}\p{Z}\p{C}`
	}
	return `\x00-\x08\x0e-\x1f!-\x7f\p{L}\p{M}\p{N}\p{P}\p{S}\x{a0}\x{2007}\x{202f}`
}

// compileGo gives the expression as package regexp has it, nil if it cannot.
func compileGo(root *node) *regexp.Regexp {
	var b strings.Builder
	if !goSyntax(&b, root) {
		return nil
	}
	re, err := regexp.Compile(b.String())
	if err != nil {
		return nil // too large for it
	}
	re.Longest()
	return re
}
