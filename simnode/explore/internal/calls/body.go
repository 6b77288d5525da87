package calls

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// MaxBodyBytes is the size of the largest body that is compared, before and after decompression.
const MaxBodyBytes = traffic.MaxComparedBytes

// maxJSONDepth bounds the arrays and objects inside each other that are compared. Sorting reads
// a value once for each level around it.
const maxJSONDepth = 32

// What stands for a body that isn't compared. Its length or hash would vary with each time in it.
const (
	binaryBody = "(binary)"
	largeBody  = "(large)"
	deepJSON   = "(too deep)"
)

// bodyText returns a body in a form that doesn't depend on compression, boundaries or the order of fields.
func bodyText(r Request) string {
	body, err := traffic.Decompress(r.Body, r.ContentEncoding)
	mediaType, params, _ := mime.ParseMediaType(r.ContentType) // without a type, the body speaks for itself
	switch {
	case len(r.Body) > MaxBodyBytes, len(body) > MaxBodyBytes:
		return largeBody
	case err != nil:
		return binaryBody
	case strings.HasPrefix(mediaType, "multipart/"):
		return multipartText(body, params["boundary"])
	case !json.Valid(body) && (mediaType == "application/x-www-form-urlencoded" && bytes.ContainsRune(body, '=') || form.Match(body)):
		return formText(string(body))
	default:
		return valueText(string(body))
	}
}

var form = regexp.MustCompile(`^[\w%.\[\]-]+=[^\s&]*(&[\w%.\[\]-]+=[^\s&]*)*$`)

func multipartText(body []byte, boundary string) string {
	var fields []string
	for parts := multipart.NewReader(bytes.NewReader(body), boundary); ; {
		part, err := parts.NextPart()
		if err != nil {
			return joinSorted(fields, "&")
		}
		content, _ := io.ReadAll(part) // a part that breaks off counts as far as it goes
		fields = append(fields, fieldText(part.FormName(), string(content)))
	}
}

func formText(encoded string) string {
	unescape := func(text string) string {
		plain, err := url.QueryUnescape(text)
		if err != nil {
			return text
		}
		return plain
	}
	var fields []string
	for field := range strings.SplitSeq(encoded, "&") {
		name, value, _ := strings.Cut(field, "=")
		fields = append(fields, fieldText(unescape(name), unescape(value)))
	}
	return joinSorted(fields, "&")
}

func fieldText(name, value string) string {
	if secret.IsParameter(name) {
		return redactText(name) + "=" + conceal(value)
	}
	return redactText(name) + "=" + printable(valueText(value))
}

// valueText returns a document of JSON in its canonical form, and any other text without secrets.
func valueText(text string) string {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var document any
	if !json.Valid([]byte(text)) || decoder.Decode(&document) != nil {
		return redactText(text)
	}
	return jsonText(document, 0)
}

// jsonText sorts arrays too, because a program may fill them from a map.
func jsonText(value any, depth int) string {
	if depth > maxJSONDepth {
		return deepJSON
	}
	var members []string
	switch value := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if secret.IsParameter(name) {
				value[name] = conceal(jsonText(value[name], depth+1))
			}
			members = append(members, jsonText(name, depth)+":"+jsonText(value[name], depth+1))
		}
		return "{" + joinSorted(members, ",") + "}"
	case []any:
		for _, member := range value {
			members = append(members, jsonText(member, depth+1))
		}
		return "[" + joinSorted(members, ",") + "]"
	case string:
		return `"` + escaper.Replace(redactText(value)) + `"`
	default:
		text, _ := json.Marshal(value) // a number, a boolean or null
		return string(text)
	}
}

// escaper puts a blank after an escape, so that its letter doesn't join a time or an id that follows.
var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n `, "\r", `\r `, "\t", `\t `)

var (
	// generated matches long words. Those with a digit may differ between runs: ids, UUIDs and times.
	generated = regexp.MustCompile(`[\w.+-]{8,}(?::\d[\w.+-]*)*|\d{5,}`)
	digits    = regexp.MustCompile(`\d+`)
)

// joinSorted orders texts by the parts that are most likely the same in each run: by their words,
// and then by their short numbers. Texts that are equal in both keep their order.
func joinSorted(texts []string, separator string) string {
	type entry struct{ words, stable, text string }
	entries := make([]entry, len(texts))
	for i, text := range texts {
		stable := generated.ReplaceAllStringFunc(text, func(word string) string {
			if digits.MatchString(word) {
				return ""
			}
			return word
		})
		entries[i] = entry{digits.ReplaceAllString(stable, ""), stable, text}
	}
	slices.SortStableFunc(entries, func(a, b entry) int {
		return cmp.Or(strings.Compare(a.words, b.words), strings.Compare(a.stable, b.stable))
	})
	for i, e := range entries {
		texts[i] = e.text
	}
	return strings.Join(texts, separator)
}

// printable replaces a text that a report can't show, such as one with a terminal's escape codes.
func printable(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		return binaryBody
	}
	return text
}
