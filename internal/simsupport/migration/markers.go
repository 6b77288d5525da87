package migration

import (
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// asComment returns a line without the space around it if the line may be a marker, or else "".
func asComment(line string) string {
	line = strings.TrimSpace(line)
	if strings.HasPrefix(line, "--") || strings.HasPrefix(line, "#") || strings.HasPrefix(line, "/*") {
		return line
	}
	return ""
}

// comments yields the lines that may be markers, with their numbers.
func comments(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		number := 0
		for line := range lines(text) {
			number++
			if comment := asComment(line); comment != "" && !yield(number, comment) {
				return
			}
		}
	}
}

// hasMarkerLine looks as the tools do, for which a marker may stand anywhere, even inside quotes.
func hasMarkerLine(text string, marker *regexp.Regexp) bool {
	for _, comment := range comments(text) {
		if matches(marker, comment) {
			return true
		}
	}
	return false
}

// hasMarker reports whether a marker stands outside quotes and the data of COPY. Only such a marker
// shows which tool a file was written for.
func hasMarker(text string, marker *regexp.Regexp) bool {
	found := hasMarkerLine(text, marker)
	if !found || strings.HasPrefix(strings.TrimSpace(text), "#") { // Play's comments may have a lone quote
		return found
	}
	// A probe before each marker becomes a statement only where the marker isn't quoted.
	const probe = `\probe`
	var probed strings.Builder
	for line := range lines(text) {
		if comment := asComment(line); comment != "" && marker.MatchString(comment) {
			probed.WriteString(";" + probe + "\n")
		}
		probed.WriteString(line)
	}
	return slices.ContainsFunc(new(splitter).split("", probed.String(), 1), func(st Statement) bool { return strings.TrimSpace(st.SQL) == probe })
}

// checkMarkers returns an error for a misspelt marker, after which a down part would run.
func (t *tool) checkMarkers(name, text string) error {
	for number, comment := range comments(text) {
		if matches(t.markerPrefix, comment) && !t.validMarker.MatchString(comment) {
			return errorAt(name, number, "%q isn't a marker of %s", comment, t.name)
		}
	}
	return nil
}

// headingEnd matches what separates a heading from its text.
const headingEnd = `\s*[:(]|\s+\pP`

var (
	// toolsDownMarker matches the words of the tools' down markers, whatever their case and punctuation.
	toolsDownMarker = re(`(?i)^\W*((goose|migrate)\W+down\W*$|(\+\s*(goose|migrate)\s|migrate:)\s*down\b|@undo\b|!downs\b|create above\W+drop below)`)
	// anyDownMarker adds what may be a marker or prose. It applies to files whose tool isn't known.
	anyDownMarker = re(toolsDownMarker.String() + `|^\W*down(\s+migration\b|(\s+migrations)?[^\w.]*$)`)
	// upHeading matches "Up" and "Up: text". Below such a header, pairedDownMarker adds "Down: text".
	upHeading        = re(`(?i)^\W*up(\W*$|\s+migration|` + headingEnd + `)`)
	pairedDownMarker = re(anyDownMarker.String() + `|^\W*down(` + headingEnd + `)`)
	// downCommand matches the command line that a header may quote.
	downCommand = re(`(?i)^[^\w+]*(goose|migrate)\s+down\W*$`)
	// downTitle matches a comment that says nothing else. With more text, it is prose in a header.
	downTitle = re(`(?i)^\W*down(\s+migrations?)?\W*$`)
	// undoHeading matches a heading that is a down marker only if the statements below it undo those above.
	undoHeading = re(`(?i)^\W*(\+\s*\w+\W+|(goose|migrat[a-z]+)[\W_]+)?(down|roll ?back|undo|revert)([\W_]+(migration|script|section|part)s?)?(\W*$|` + headingEnd + `)`)
	// trailingComment matches a comment (group 1) after a statement.
	trailingComment = re(`^[^']*;\s*(--.*\S)`)
)

// checkDownPart returns an error if a step would run statements that follow what looks like a down
// marker. toolIsKnown is false if the file's rules are a guess.
func (t *tool) checkDownPart(step Step, text string, toolIsKnown bool) error {
	marker, widest := anyDownMarker, pairedDownMarker
	if toolIsKnown {
		marker, widest = toolsDownMarker, toolsDownMarker
	}
	all := step.Statements
	for len(all) > 0 && endsTransaction.MatchString(all[len(all)-1].SQL) {
		all = all[:len(all)-1]
	}
	var undoes []bool // computed for the first heading that needs it
	isUnquoted := hasMarker(text, widest)
	line, suspect, hasUpHeading := 0, "", false
	at := position{file: step.File, statements: all}
	for textLine := range lines(text) {
		if at.advance(); at.next == len(all) {
			break
		}
		comment, inHeader := asComment(textLine), at.line < all[0].Line
		isTrailing := comment == ""
		if isTrailing && at.line == at.end && strings.Contains(textLine, "--") {
			if match := trailingComment.FindStringSubmatch(textLine); match != nil {
				comment = match[1]
			}
		}
		if inHeader {
			hasUpHeading = hasUpHeading || upHeading.MatchString(comment)
		} else if hasUpHeading && !toolIsKnown {
			marker = pairedDownMarker
		}
		isSuspect := false
		switch {
		case comment == "" || at.line < at.end:
		case isTrailing:
			isSuspect = toolsDownMarker.MatchString(comment)
		case matches(t.down, comment) || matches(t.up, comment) && inHeader:
			line = 0 // the tool's own marker decides about what follows
		case inHeader && t.up == nil && downCommand.MatchString(comment):
		case inHeader:
			isDownFile := !toolIsKnown && downTitle.MatchString(comment) && removes.MatchString(all[0].SQL)
			isSuspect = isUnquoted && (isDownFile || toolsDownMarker.MatchString(comment))
		case isUnquoted && marker.MatchString(comment):
			isSuspect = true
		case (!toolIsKnown || t.down != nil) && undoHeading.MatchString(comment):
			if undoes == nil {
				undoes = undoesEarlier(all)
			}
			isSuspect = undoes[at.next]
		}
		if isSuspect && line == 0 {
			line, suspect = at.line, comment
		}
	}
	if line == 0 {
		return nil
	}
	return errorAt(step.File, line, `%q looks like the beginning of a down part, but the statements after it would run; correct the comment, %s, or name "plain"`,
		suspect, nameTheTool)
}

// position is a line of a file among the file's statements.
type position struct {
	file       string
	statements []Statement
	line       int
	// next is the index after the file's last statement that has begun, and end that statement's last line.
	next, end int
	// seen is the number of statements that advance has passed, with those of included files.
	seen int
}

// advance moves to the next line.
func (p *position) advance() {
	for p.line++; p.seen < len(p.statements); p.seen++ {
		switch st := p.statements[p.seen]; {
		case st.File != p.file:
		case st.Line > p.line:
			return
		default:
			p.next, p.end = p.seen+1, max(st.Line+LineBreaks(st.SQL), st.DataLine+LineBreaks(st.Data))
		}
	}
}

// objectName matches a name after its kind. Group 1 is the name without its schema.
const objectName = ` (?:concurrently )?(?:if (?:not )?exists )?(?:[\w"]+\.)?"?(\w+)`

var (
	createsObject = re(`\b(?:create (?:or replace |unique |unlogged |materialized )*\w+|add (?:column|constraint))` + objectName)
	dropsObject   = re(`\bdrop (?:materialized )?\w+` + objectName)
	removes       = re(`(?is)^(drop|delete|truncate|revoke|alter\b.*\bdrop)\b`)
)

// undoesEarlier reports for each statement whether it begins to undo the script: it removes something,
// and it or a later statement drops an object that an earlier one has created.
func undoesEarlier(statements []Statement) []bool {
	created := map[string]int{}
	origins := make([]int, len(statements)) // of the oldest object that each statement drops
	for i, st := range statements {
		sql := strings.ToLower(stmtclass.Tidy(st.SQL))
		origins[i] = i
		for _, match := range dropsObject.FindAllStringSubmatch(sql, -1) {
			if origin, ok := created[match[1]]; ok {
				origins[i] = min(origins[i], origin)
			}
		}
		for _, match := range createsObject.FindAllStringSubmatch(sql, -1) {
			created[match[1]] = i
		}
	}
	undoes, oldest := make([]bool, len(statements)+1), len(statements)
	for i, st := range slices.Backward(statements) {
		oldest = min(oldest, origins[i])
		undoes[i] = oldest < i && removes.MatchString(st.SQL) || st.BeginsTransaction() && undoes[i+1]
	}
	return undoes
}
