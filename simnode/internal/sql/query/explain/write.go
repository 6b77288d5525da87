package explain

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// width is a guess at the size of a row.
const width = 32

// Options say what is written of a plan.
type Options struct {
	Costs  bool
	Timing bool // of measured steps
	// Summary adds the times of the whole statement.
	Summary             bool
	Planning, Execution time.Duration
}

func millis(d time.Duration) string { return fmt.Sprintf("%.3f", d.Seconds()*1000) }

// perLoop gives the averages of a measured step.
func (n *Node) perLoop() (startup, total string, rows int) {
	a, loops := n.Actual, max(n.Actual.Loops, 1)
	return millis(a.Startup / time.Duration(loops)), millis(a.Total / time.Duration(loops)), (a.Rows + loops/2) / loops
}

// Lines writes a plan as text.
func (n *Node) Lines(o Options) []string {
	out := n.lines(nil, "", "", o)
	if o.Summary {
		out = append(out, "Planning Time: "+millis(o.Planning)+" ms", "Execution Time: "+millis(o.Execution)+" ms")
	}
	return out
}

func (n *Node) lines(out []string, arrow, indent string, o Options) []string {
	line := arrow + n.Name
	if n.On != "" {
		line += " " + n.On
	}
	if o.Costs {
		line += fmt.Sprintf("  (cost=0.00..%.2f rows=%.0f width=%d)", n.Cost, n.Rows, width)
	}
	if n.Actual != nil {
		startup, total, rows := n.perLoop()
		times := pick(o.Timing, " time="+startup+".."+total, "")
		line += pick(n.Actual.Loops == 0, " (never executed)", fmt.Sprintf(" (actual%s rows=%d loops=%d)", times, rows, n.Actual.Loops))
	}
	out = append(out, line)
	for _, f := range n.Facts {
		out = append(out, indent+"  "+f.Name+": "+f.Value)
	}
	for _, b := range n.Below {
		out = b.lines(out, indent+"  ->  ", indent+"      ", o)
	}
	return out
}

// JSON writes a plan as EXPLAIN (FORMAT JSON) does.
func (n *Node) JSON(o Options) string {
	var b strings.Builder
	b.WriteString("[\n  {\n    \"Plan\": ")
	n.json(&b, "    ", "", o)
	if o.Summary {
		fmt.Fprintf(&b, ",\n    \"Planning Time\": %s,\n    \"Execution Time\": %s", millis(o.Planning), millis(o.Execution))
	}
	b.WriteString("\n  }\n]")
	return b.String()
}

func (n *Node) json(b *strings.Builder, indent, place string, o Options) {
	fields := []string{`"Node Type": ` + strconv.Quote(n.Name)}
	if place != "" {
		fields = append(fields, `"Parent Relationship": "`+place+`"`)
	}
	fields = append(fields, `"Parallel Aware": false`, `"Async Capable": false`)
	if rest := strings.Fields(strings.ReplaceAll(n.On, `"`, "")); len(rest) > 0 {
		if rest[0] == "using" {
			fields = append(fields, `"Index Name": `+strconv.Quote(rest[1]))
			rest = rest[2:]
		}
		fields = append(fields, `"Relation Name": `+strconv.Quote(rest[1]), `"Alias": `+strconv.Quote(rest[len(rest)-1]))
	}
	if o.Costs {
		fields = append(fields, `"Startup Cost": 0.00`, fmt.Sprintf(`"Total Cost": %.2f`, n.Cost),
			fmt.Sprintf(`"Plan Rows": %.0f`, n.Rows), fmt.Sprintf(`"Plan Width": %d`, width))
	}
	if n.Actual != nil {
		startup, total, rows := n.perLoop()
		if o.Timing {
			fields = append(fields, `"Actual Startup Time": `+startup, `"Actual Total Time": `+total)
		}
		fields = append(fields, `"Actual Rows": `+strconv.Itoa(rows), `"Actual Loops": `+strconv.Itoa(n.Actual.Loops))
	}
	for _, f := range n.Facts {
		value := strconv.Quote(f.Value)
		if strings.HasSuffix(f.Name, " Key") {
			value = "[" + strings.ReplaceAll(value, ", ", `", "`) + "]"
		}
		fields = append(fields, strconv.Quote(f.Name)+": "+value)
	}
	b.WriteString("{\n" + indent + "  " + strings.Join(fields, ",\n"+indent+"  "))
	if len(n.Below) > 0 {
		b.WriteString(",\n" + indent + `  "Plans": [`)
		for i, below := range n.Below {
			if i > 0 {
				b.WriteByte(',')
			}
			b.WriteString("\n" + indent + "    ")
			below.json(b, indent+"    ", []string{"Outer", "Inner"}[min(i, 1)], o)
		}
		b.WriteString("\n" + indent + "  ]")
	}
	b.WriteString("\n" + indent + "}")
}
