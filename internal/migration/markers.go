package migration

import (
	"iter"
	"regexp"
	"slices"
	"strings"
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
	anyDownMarker = re(toolsDownMarker.String() + `|^\W*down(\s+migration|[^\w.]*$)`)
	// upHeading matches "Up" and "Up: text". Below such a header, pairedDownMarker adds "Down: text".
	upHeading        = re(`(?i)^\W*up(\W*$|\s+migration|` + headingEnd + `)`)
	pairedDownMarker = re(anyDownMarker.String() + `|^\W*down(` + headingEnd + `)`)
	// downCommand matches the command line that a header may quote.
	downCommand = re(`(?i)^[^\w+]*(goose|migrate)\s+down\W*$`)
)

// checkDownPart returns an error if a step would run statements that follow what looks like a down
// marker. toolIsKnown is false if the file's rules are a guess.
func (t *tool) checkDownPart(step Step, text string, toolIsKnown bool) error {
	marker := anyDownMarker
	if toolIsKnown {
		marker = toolsDownMarker
	}
	first, last := step.Statements[0], step.Statements[len(step.Statements)-1]
	line, suspect, hasUpHeading := 0, "", false
	for number, comment := range comments(text) {
		inHeader := number < first.Line
		if inHeader {
			hasUpHeading = hasUpHeading || upHeading.MatchString(comment)
		} else if hasUpHeading && !toolIsKnown {
			marker = pairedDownMarker
		}
		switch {
		case number >= last.Line && last.File == step.File:
		case matches(t.down, comment) || matches(t.up, comment) && inHeader:
			line = 0 // the tool's own marker decides about what follows
		case inHeader && t.up == nil && downCommand.MatchString(comment):
		case line == 0 && marker.MatchString(comment):
			line, suspect = number, comment
		}
	}
	if line == 0 || !hasMarker(text, marker) {
		return nil
	}
	return errorAt(step.File, line, `%q looks like the beginning of a down part, but the statements after it would run; correct the comment, %s, or name "plain"`,
		suspect, nameTheTool)
}
