package migration

import (
	"iter"
	"regexp"
	"strings"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// cutLine returns the first line with its end, and the rest. A line ends with LF, CRLF or a bare
// CR, as a comment does in PostgreSQL.
func cutLine(text string) (line, rest string) {
	end := strings.IndexAny(text, "\r\n")
	switch {
	case end < 0:
		return text, ""
	case strings.HasPrefix(text[end:], "\r\n"):
		end++
	}
	return text[:end+1], text[end+1:]
}

// lines yields the lines of a text with their ends.
func lines(text string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for line, rest := cutLine(text); line != "" && yield(line); {
			line, rest = cutLine(rest)
		}
	}
}

// LineBreaks counts the line ends in a text: LF, CRLF and bare CR.
func LineBreaks(text string) int {
	return strings.Count(text, "\n") + strings.Count(text, "\r") - strings.Count(text, "\r\n")
}

// matches is false for a nil pattern.
func matches(pattern *regexp.Regexp, text string) bool {
	return pattern != nil && pattern.MatchString(text)
}

const (
	isPgDumpArchive = "an archive of pg_dump; convert it with pg_restore --file"
	// pgDumpContents is the first file of pg_dump's tar and directory formats.
	pgDumpContents = "toc.dat"
)

// otherFormats has the signatures of files that aren't SQL in UTF-8. The first match counts.
var otherFormats = []struct {
	offset    int
	signature string
	// description completes "the file is …".
	description string
}{
	{0, "\xff\xfe\x00\x00", "in UTF-32; save it as UTF-8"},
	{0, "\x00\x00\xfe\xff", "in UTF-32; save it as UTF-8"},
	{0, "\xff\xfe", "in UTF-16; save it as UTF-8"},
	{0, "\xfe\xff", "in UTF-16; save it as UTF-8"},
	{0, "PGDMP", isPgDumpArchive},
	{0, pgDumpContents + "\x00", isPgDumpArchive},
	{0, "\x1f\x8b", "compressed with gzip; decompress it with gunzip"},
	{0, "\x28\xb5\x2f\xfd", "compressed with zstd; decompress it with unzstd"},
	{4, "1AY&SY", "compressed with bzip2; decompress it with bunzip2"},
	{0, "\xfd7zXZ\x00", "compressed with xz; decompress it with unxz"},
	{0, "\x04\x22\x4d\x18", "compressed with LZ4; decompress it with unlz4"},
	{0, "PK\x03\x04", "a compressed zip archive; extract it with unzip"},
	{257, "ustar\x00", "a tar archive; extract it with tar -xf"},
	{257, "ustar  \x00", "a tar archive; extract it with tar -xf"},
}

// formatError is the error for a file in one of otherFormats. It has its own advice.
type formatError struct{ file, description string }

func (e *formatError) Error() string { return e.file + ": the file is " + e.description }

// checkIsText returns an error that names the format of a file that isn't a script.
func checkIsText(name, text string) error {
	for _, format := range otherFormats {
		if strings.HasPrefix(text[min(format.offset, len(text)):], format.signature) {
			return &formatError{name, format.description}
		}
	}
	if before, _, ok := strings.Cut(text, "\x00"); ok {
		return errorAt(name, 1+LineBreaks(before), "the file has a zero byte, so it isn't SQL")
	}
	return nil
}

// checkUTF8 returns an error for the first invalid byte of a text that begins on the given line.
func checkUTF8(name string, line int, text string) error {
	if utf8.ValidString(text) {
		return nil
	}
	for at := 0; ; {
		r, size := utf8.DecodeRuneInString(text[at:])
		if r == utf8.RuneError && size == 1 {
			return errorAt(name, line+LineBreaks(text[:at]),
				"the byte 0x%02X isn't UTF-8, so the file is probably in Windows-1252 or Latin-1; save it as UTF-8", text[at])
		}
		at += size
	}
}
