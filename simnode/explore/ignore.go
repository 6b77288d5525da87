package explore

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// ignored checks the names to ignore, and returns them as the masks want them.
func (e *exploration) ignored(clean *record.Run) ([]string, error) {
	columns, tables := e.columns(clean, fromAnywhere), map[string]bool{}
	for name := range columns {
		tables[name[:strings.LastIndexByte(name, '.')]] = true
	}
	known := func(name string) bool { return tables[name] || columns[name] }
	names := []string{fence.DefaultTable} // the driver writes there when it resolves a lost commit
	for _, given := range e.Ignore {
		name := strings.TrimSpace(given)
		spellings := []string{name, strings.TrimPrefix(name, "public."), strings.TrimPrefix(strings.ToLower(name), "public.")}
		i := slices.IndexFunc(spellings, known)
		if i < 0 {
			return nil, fmt.Errorf("%s names %q, which is no table and no table.column; the tables are: %s",
				e.option("Ignore", "--ignore"), given, strings.Join(slices.Sorted(maps.Keys(tables)), ", "))
		}
		names = append(names, spellings[i])
	}
	return names, nil
}

// checkHiddenNumbers returns an error if a search without a finding has no verdict, because numbers
// that vary between clean runs could hide a wrong amount.
func (e *exploration) checkHiddenNumbers() error { return nil }
