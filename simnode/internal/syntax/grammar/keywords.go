package grammar

import (
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// laterKeywords are reserved, or barred from the names of functions and parameters, from a version
// of PostgreSQL on. Before that they are plain identifiers.
var laterKeywords = map[string]pgdata.Version{
	"system_user": 16, "json_array": 16, "json_arrayagg": 16, "json_object": 16, "json_objectagg": 16,
	"merge_action": 17, "json_exists": 17, "json_query": 17, "json_scalar": 17, "json_serialize": 17,
	"json_table": 17, "json_value": 17,
}

// isIdentifier reports whether a keyword of the grammar is an identifier in version v.
func isIdentifier(word string, v pgdata.Version) bool { return laterKeywords[word] > v }

// mayNeedDisguise is false for most texts without such a word, and much cheaper than the scanner.
func mayNeedDisguise(text string, v pgdata.Version) bool {
	lower := strings.ToLower(text)
	for word := range laterKeywords {
		if strings.Contains(lower, word) && isIdentifier(word, v) {
			return true
		}
	}
	return false
}

// standIn is an identifier of a keyword's length, so that positions stay as they are. It is made
// of the statement's hash, since no name or string there may equal it, however it is spelled.
func standIn(keyword string, statement [sha256.Size]byte) string {
	sum := sha256.Sum256(append(statement[:], keyword...))
	return "j$" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:]))[:len(keyword)-2]
}

// disguise replaces later keywords by their stand-ins, and returns the keywords by those.
func disguise(text string, v pgdata.Version) (string, map[string]string) {
	if !mayNeedDisguise(text, v) {
		return text, nil
	}
	tokens, _ := Tokens(text) // the grammar meets the same error
	out, words, sum := []byte(text), map[string]string{}, sha256.Sum256([]byte(text))
	for _, t := range tokens {
		if t.Kind == TokenWord && isIdentifier(t.Text, v) {
			name := standIn(t.Text, sum)
			copy(out[t.Start:], name)
			words[name] = t.Text
		}
	}
	return string(out), words
}

// reveal puts the keywords back into a tree.
func reveal(m protoreflect.Message, words map[string]string) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.IsList():
			for i := 0; field.Message() != nil && i < v.List().Len(); i++ {
				reveal(v.List().Get(i).Message(), words)
			}
		case field.Message() != nil:
			reveal(v.Message(), words)
		case field.Kind() == protoreflect.StringKind && words[v.String()] != "":
			m.Set(field, protoreflect.ValueOfString(words[v.String()]))
		}
		return true
	})
}

// parseAs is parse with the keywords of a version.
func parseAs(text string, v pgdata.Version) (*pgquery.ParseResult, error) {
	text, words := disguise(text, v)
	tree, err := parseUnpatched(text)
	if e, ok := errors.AsType[*grammarError](err); ok {
		for name, word := range words {
			e.message = strings.ReplaceAll(e.message, name, word)
		}
	}
	if err == nil && len(words) > 0 {
		reveal(tree.ProtoReflect(), words)
	}
	return tree, err
}
