package oracletest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// schemaFile has the schema, which all explorations of a folder share.
const schemaFile = "schema.rows"

// Read returns the exploration in a file.
func Read(path string) (*Exploration, error) {
	var x Exploration
	var schema Rows
	if err := errors.Join(readJSON(path, &x), readJSON(filepath.Join(filepath.Dir(path), schemaFile), &schema)); err != nil {
		return nil, err
	}
	for _, s := range x.Searches {
		maps.Copy(s.Initial, schema)
	}
	return &x, nil
}

// Write stores the exploration in a file, and its schema beside that.
func (x *Exploration) Write(path string) error {
	stored, schema := Exploration{Rule: x.Rule, Kind: x.Kind}, Rows{}
	for _, s := range x.Searches {
		withoutSchema := *s
		initial := record.Delta(s.Initial)
		withoutSchema.Initial = Rows(initial.Where(func(row record.Row) bool { return row.Table.Name != record.SchemaTable }))
		maps.Copy(schema, initial.OfTable(record.SchemaTable))
		stored.Searches = append(stored.Searches, &withoutSchema)
	}
	if len(schema) == 0 {
		return writeJSON(path, stored)
	}
	return errors.Join(writeJSON(path, stored), writeJSON(filepath.Join(filepath.Dir(path), schemaFile), schema))
}

// DropSchema keeps Write from storing the exploration's schema.
func (x *Exploration) DropSchema() {
	for _, s := range x.Searches {
		maps.DeleteFunc(s.Initial, func(_ string, row record.Row) bool { return row.Table.Name == record.SchemaTable })
	}
}

func readJSON(path string, v any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields() // a field of a run may have been renamed
	if err := decoder.Decode(v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func writeJSON(path string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	var tree any
	if err := json.Unmarshal(data, &tree); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(format(tree, "")+"\n"), 0o644)
}

// maxLine leaves room for a statement.
const maxLine = 400

// format returns a decoded value as JSON without its zero fields, on one line if that is short enough.
func format(value any, indent string) string {
	var parts []string
	open, end := "[", "]"
	switch v := value.(type) {
	case []any:
		for _, element := range v {
			parts = append(parts, format(element, indent+"\t"))
		}
	case map[string]any:
		open, end = "{", "}"
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if text := format(v[key], indent+"\t"); !isZero(text) {
				parts = append(parts, strconv.Quote(key)+":"+text)
			}
		}
	default:
		var text strings.Builder
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(v) // it was decoded from JSON
		return strings.TrimSpace(text.String())
	}
	if line := strings.Join(parts, ","); len(line) <= maxLine {
		return open + line + end
	}
	return open + "\n\t" + indent + strings.Join(parts, ",\n\t"+indent) + "\n" + indent + end
}

// isZero reports whether a field that is left out gets the same value. Plan.Halt is an array of zeros.
func isZero(text string) bool {
	return slices.Contains([]string{"null", "false", `""`, "{}"}, text) || strings.Trim(text, "[0,]") == ""
}
