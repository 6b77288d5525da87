package jsons

import (
	"errors"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// paths has the functions and operators that run a jsonpath.
func paths() codes {
	out := codes{
		"jsonb_path_exists_opr": pathCode(pathExists, false),
		"jsonb_path_match_opr":  pathCode(pathMatch, false),
	}
	for suffix, zones := range map[string]bool{"": false, "_tz": true} {
		out["jsonb_path_exists"+suffix] = pathCode(pathExists, zones)
		out["jsonb_path_match"+suffix] = pathCode(pathMatch, zones)
		out["jsonb_path_query_array"+suffix] = pathCode(func(r *pathRun) (types.Datum, error) {
			list, err := r.query()
			if err != nil {
				return nil, err
			}
			out := jsonb.NewArray(list) // its items may share their parts, but its text won't
			return out, r.c.Fits(memory.Value(out))
		}, zones)
		out["jsonb_path_query_first"+suffix] = pathCode(func(r *pathRun) (types.Datum, error) {
			list, err := r.query()
			if err != nil || len(list) == 0 {
				return nil, err
			}
			return list[0], nil
		}, zones)
		out["jsonb_path_query"+suffix] = rows(func(c *core.Context, args []types.Datum) ([]types.Datum, error) {
			r, err := newPathRun(c, args, zones)
			if err != nil {
				return nil, err
			}
			list, err := r.query()
			out := make([]types.Datum, len(list))
			for i, v := range list {
				out[i] = v
			}
			return out, err
		})
	}
	return out
}

func pathCode(f func(r *pathRun) (types.Datum, error), zones bool) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		r, err := newPathRun(c, args, zones)
		if err != nil {
			return nil, err
		}
		return f(r)
	}}
}

// newPathRun takes a jsonb, a path, and perhaps variables and whether to be silent, which
// the operators always are.
func newPathRun(c *core.Context, args []types.Datum, zones bool) (*pathRun, error) {
	r := &pathRun{c: c, root: args[0].(*jsonb.Value), path: args[1].(*jsonpath.Path), silent: true, zones: zones, last: -1}
	if len(args) > 2 {
		r.vars, r.silent = args[2].(*jsonb.Value), args[3].(bool)
		if r.vars.Kind != jsonb.Object {
			return nil, refused("\"vars\" argument is not an object").
				WithDetail("Jsonpath parameters should be encoded as key-value pairs of \"vars\" object.")
		}
	}
	r.lax = !r.path.Strict
	r.ignore, r.base, r.objects = r.lax, r.root, 1
	if r.vars != nil {
		r.objects = 2
	}
	return r, nil
}

func pathExists(r *pathRun) (types.Datum, error) {
	found := false
	err := r.each(r.path.Root, r.root, r.lax, func(*jsonb.Value) error {
		found = true
		if r.lax {
			return errStop
		}
		return nil // a strict path must have no errors behind its first item
	})
	if err = ended(err); err == nil {
		return found, nil
	}
	return nil, r.hush(err)
}

func pathMatch(r *pathRun) (types.Datum, error) {
	list, err := r.query()
	if err != nil {
		return nil, err
	}
	if len(list) == 1 {
		switch list[0].Kind {
		case jsonb.Bool:
			return list[0].True, nil
		case jsonb.Null:
			return nil, nil
		}
	}
	if r.silent {
		return nil, nil
	}
	return nil, sqlerr.New("22038", "single boolean result is expected")
}

// query gives all items. With silent those before an error are kept.
func (r *pathRun) query() ([]*jsonb.Value, error) {
	out, err := r.collect(r.path.Root, r.root, false)
	return out, r.hush(err)
}

// softError is an error that makes a predicate unknown, and that silent hides.
type softError struct{ error }

// Unwrap lets the caller find the error itself.
func (e softError) Unwrap() error { return e.error }

func soft(code, format string, args ...any) error {
	return softError{sqlerr.New(code, format, args...)}
}

func isSoft(err error) bool { return errors.As(err, new(softError)) }

// hush drops an error that silent hides.
func (r *pathRun) hush(err error) error {
	if s := (softError{}); errors.As(err, &s) {
		if r.silent {
			return nil
		}
		return s.error
	}
	return err
}

// errStop ends a walk whose result is known.
var errStop = errors.New("jsons: enough items")

func ended(err error) error {
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}
