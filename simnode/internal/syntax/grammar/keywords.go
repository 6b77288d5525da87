package grammar

import (
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"slices"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// laterKeywords are reserved, or barred from the names of functions and parameters, in the
// grammar at hand. In PostgreSQL 15 they are plain identifiers.
var laterKeywords = []string{
	"system_user", "merge_action", "json_array", "json_arrayagg", "json_exists", "json_object", "json_objectagg",
	"json_query", "json_scalar", "json_serialize", "json_table", "json_value",
}

// standIn is an identifier of a keyword's length, so that positions stay as they are. It is made
// of the statement's hash, since no name or string there may equal it, however it is spelled.
func standIn(keyword string, statement [sha256.Size]byte) string {
	sum := sha256.Sum256(append(statement[:], keyword...))
	return "j$" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:]))[:len(keyword)-2]
}

// disguise replaces later keywords by their stand-ins, and returns the keywords by those.
func disguise(text string) (string, map[string]string) {
	lower := strings.ToLower(text)
	if !slices.ContainsFunc(laterKeywords, func(word string) bool { return strings.Contains(lower, word) }) {
		return text, nil
	}
	tokens, _ := Tokens(text) // the grammar meets the same error
	out, words, sum := []byte(text), map[string]string{}, sha256.Sum256([]byte(text))
	for _, t := range tokens {
		if t.Kind == TokenWord && slices.Contains(laterKeywords, t.Text) {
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

// parse15 is parse with the keywords of PostgreSQL 15.
func parse15(text string) (*pgquery.ParseResult, error) {
	text, words := disguise(text)
	tree, err := parse(text)
	if e := (*grammarError)(nil); errors.As(err, &e) {
		for name, word := range words {
			e.message = strings.ReplaceAll(e.message, name, word)
		}
	}
	if err == nil && len(words) > 0 {
		reveal(tree.ProtoReflect(), words)
	}
	return tree, err
}
