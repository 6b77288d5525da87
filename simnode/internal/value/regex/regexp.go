package regex

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Regexp is a compiled expression. It is immutable and, unless a Cache has made it, safe for
// concurrent use.
type Regexp struct {
	root   *node
	groups int
	fold   bool
	back   bool
	ascii  bool           // only ASCII has cases and classes
	quick  *regexp.Regexp // finds the same matches; nil if it cannot
	watch  *watch         // watch is that of the Cache, or nil
}

// Compile reads an expression. options are letters as functions take them, among them i
// for letters of either case. Errors are *sqlerr.Error.
func Compile(expression, options string) (*Regexp, error) {
	p := &parser{src: expression}
	var unknown error
	literal := p.options(options, func(c byte) {
		if unknown == nil {
			unknown = sqlerr.New("22023", "invalid regular expression option: \"%c\"", c)
		}
	})
	if unknown != nil {
		return nil, unknown
	}
	if p.prefix() || literal {
		return compile(p, p.literal())
	}
	root := p.alternatives()
	if p.err == nil && p.more() {
		p.fail("parentheses () not balanced")
	}
	return compile(p, root)
}

func (p *parser) literal() *node {
	out := &node{op: opEmpty}
	rest := []rune(p.src[p.pos:])
	for _, r := range slices.Backward(rest) {
		out = cat(p.char(r), out)
	}
	return out
}

func compile(p *parser, root *node) (*Regexp, error) {
	if p.err != nil {
		return nil, p.err
	}
	return &Regexp{root: root, groups: len(p.ended), fold: p.fold, back: refers(root), quick: compileGo(root)}, nil
}

func refers(n *node) bool {
	return n != nil && (n.op == opBack || refers(n.left) || refers(n.right))
}

// InASCII gives the expression for the collation "C", in which only ASCII has cases and classes.
func (r *Regexp) InASCII() *Regexp {
	out := *r
	out.ascii, out.quick = true, nil
	return &out
}

// Groups is the number of parts that are captured.
func (r *Regexp) Groups() int { return r.groups }

// Match reports whether the expression matches anywhere in a text.
func (r *Regexp) Match(text string) bool {
	if r.quick != nil {
		return r.quick.MatchString(text)
	}
	return r.Find(text) != nil
}

// simple reports whether package regexp finds the very same places in a whole text.
func (r *Regexp) simple() bool { return r.quick != nil && r.groups == 0 && r.root.prefers != shortest }

// Find gives the first match, nil if there is none: the offsets of its start and its end,
// then those of each group, -1 if it took no part.
func (r *Regexp) Find(text string) []int {
	if r.simple() {
		return r.quick.FindStringIndex(text)
	}
	if found := r.All(text, 0, 1); found != nil {
		return found[0]
	}
	return nil
}

// All gives the matches from an offset on as Find does, up to limit of them; 0 means all.
// The search goes on where a match has ended, or a character later if it was empty.
func (r *Regexp) All(text string, from, limit int) [][]int {
	if r.simple() && from == 0 && !canBeEmpty(r.root) {
		return r.quick.FindAllStringIndex(text, pick(limit == 0, -1, limit))
	}
	if r.quick != nil && !r.quick.MatchString(text) {
		return nil
	}
	m := &matcher{text: []rune(text), ends: map[spot][]int{}, back: r.back, fold: r.fold, ascii: r.ascii, watch: r.watch}
	var out [][]int
	start := utf8.RuneCountInString(text[:from])
	for start <= len(m.text) && (limit == 0 || len(out) < limit) {
		m.groups = make([]int, 2*r.groups+2)
		if !m.search(r.root, start) {
			break
		}
		out = append(out, m.groups)
		if start = m.groups[1]; start == m.groups[0] {
			start++
		}
	}
	return offsets(text, out)
}

// canBeEmpty reports whether an expression may match no characters.
func canBeEmpty(n *node) bool {
	switch n.op {
	case opChar:
		return false
	case opCat:
		return canBeEmpty(n.left) && canBeEmpty(n.right)
	case opAlt:
		return canBeEmpty(n.left) || canBeEmpty(n.right)
	case opRepeat:
		return n.min == 0 || canBeEmpty(n.left)
	case opGroup, opBack:
		return canBeEmpty(n.left)
	}
	return true
}

// Cache keeps expressions compiled. The zero value is ready; one goroutine uses it at a
// time.
type Cache struct {
	// ASCII makes Compile return expressions as InASCII does.
	ASCII bool
	known map[[2]string]*Regexp
	watch watch
}

// watch ends long searches with a context.
type watch struct {
	ctx   context.Context
	steps int
	err   error
}

// watchSteps take some milliseconds at most.
const watchSteps = 1 << 14

// over counts steps of a search, and reports whether to stop.
func (w *watch) over(steps int) bool {
	if w == nil || w.ctx == nil {
		return false
	}
	if w.steps += steps; w.steps >= watchSteps {
		w.steps, w.err = 0, context.Cause(w.ctx)
	}
	return w.err != nil
}

// Watch lets ctx end the following searches of the cache's expressions. Ask Err after them.
func (c *Cache) Watch(ctx context.Context) { c.watch = watch{ctx: ctx} }

// Err ends the watch. If it returns the context's cause, the results since Watch are void.
func (c *Cache) Err() error {
	err := c.watch.err
	c.watch = watch{}
	return err
}

// cached is how many expressions a cache keeps: more than a statement has.
const cached = 64

// Compile is the function Compile with a memory.
func (c *Cache) Compile(expression, options string) (*Regexp, error) {
	r, err := c.find(expression, options)
	if err == nil && c.ASCII {
		r = r.InASCII()
	}
	return r, err
}

func (c *Cache) find(expression, options string) (*Regexp, error) {
	key := [2]string{expression, options}
	if r := c.known[key]; r != nil {
		return r, nil
	}
	r, err := Compile(expression, options)
	if err != nil {
		return nil, err
	}
	if c.known == nil || len(c.known) >= cached {
		c.known = map[[2]string]*Regexp{}
	}
	r.watch = &c.watch
	c.known[[2]string{strings.Clone(expression), options}] = r
	return r, nil
}
