package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/report"
)

// notes has the notes of a search or of several, one of each kind.
type notes []*note

// note is a limit of the verdict. Its format says what kind it is.
type note struct {
	format string
	// args are those of the first note of the kind. An argument of type subjects has those of all.
	args []any
	// routes has the routes of a sweep that the note is about.
	routes []string
	// isGap is set if the note names something that wasn't tried or compared.
	isGap bool
}

// subjects is an argument of a note that lists columns, statements or reasons.
type subjects []string

// How many subjects and routes a note names.
const maxNotedSubjects, maxNotedRoutes = 30, 3

func (s subjects) String() string { return listOf(s, maxNotedSubjects) }

func listOf(names []string, limit int) string {
	if len(names) > limit {
		return fmt.Sprintf("%s, and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

// add adds a note, or its subjects to the note of its kind. It returns the note in the list.
func (ns *notes) add(format string, args ...any) *note {
	i := slices.IndexFunc(*ns, func(n *note) bool { return n.format == format })
	if i < 0 {
		*ns = append(*ns, &note{format: format, args: slices.Clone(args)})
		return (*ns)[len(*ns)-1]
	}
	n := (*ns)[i]
	for j, arg := range args {
		if more, ok := arg.(subjects); ok {
			n.args[j] = subjects(appendNew(slices.Clip(n.args[j].(subjects)), more...))
		}
	}
	return n
}

// addGap is add for something that wasn't tried or compared.
func (ns *notes) addGap(format string, args ...any) { ns.add(format, args...).isGap = true }

func (ns notes) hasGap() bool { return slices.ContainsFunc(ns, func(n *note) bool { return n.isGap }) }

// markIncomplete keeps a report with a gap from saying that its search is complete.
func markIncomplete(r *report.Report) {
	if r.End == report.Complete {
		r.End = report.Incomplete
	}
}

// merge adds the notes of a search that is about a route.
func (ns *notes) merge(others notes, route string) {
	for _, other := range others {
		n := ns.add(other.format, other.args...)
		n.routes, n.isGap = appendNew(n.routes, route), other.isGap
	}
}

// texts returns the value of Report.Notes.
func (ns notes) texts() (texts []string) {
	for _, n := range ns {
		text := fmt.Sprintf(n.format, n.args...)
		if n.routes != nil {
			text += " (" + listOf(n.routes, maxNotedRoutes) + ")"
		}
		texts = append(texts, text)
	}
	return texts
}

// appendNew appends each text that isn't empty or in the list.
func appendNew(list []string, texts ...string) []string {
	for _, text := range texts {
		if text != "" && !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	return list
}
