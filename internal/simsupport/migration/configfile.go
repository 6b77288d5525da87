package migration

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/magiconair/properties"
	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"
	"gopkg.in/ini.v1"
)

// fileSpec describes a file in which a tool may find settings.
type fileSpec struct {
	name  string
	parse format
	// mentions is set for a file that other programs use too. A file that doesn't match isn't parsed.
	mentions *regexp.Regexp
}

// format parses a text into its documents, which consist of maps, slices and scalars.
type format func(text string) ([]any, error)

// readDocuments returns the settings of each document of a file. A missing file has none.
func (s *files) readDocuments(dir string, file fileSpec) ([]settingList, error) {
	name := path.Join(dir, file.name)
	text, err := s.read(name)
	switch {
	case errors.Is(err, fs.ErrNotExist) || err != nil && (!s.exists(name) || s.isFolder(name)):
		return nil, nil
	case file.mentions != nil && !file.mentions.MatchString(text):
		return nil, nil
	case err != nil:
		return nil, err
	case len(text) > maxConfigBytes:
		return nil, fmt.Errorf("%s: a configuration file may have at most %d MB", name, maxConfigBytes>>20)
	}
	documents, err := file.parse(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text))
	configs := make([]settingList, len(documents))
	flat := flattener{file: name}
	for i := 0; i < len(documents) && err == nil; i++ {
		flat.settings, flat.open = nil, false
		err = flat.add("", documents[i], 0)
		configs[i] = flat.settings
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return configs, nil
}

// readConfig returns the settings of the files in a folder. Later files override earlier ones.
func (s *files) readConfig(dir string, files ...fileSpec) (settingList, error) {
	var all settingList
	for _, file := range files {
		documents, err := s.readDocuments(dir, file)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.Concat(documents...)...)
	}
	return all, nil
}

// flattener turns the documents of a file into settings.
type flattener struct {
	file     string
	settings settingList
	// bytes is the size of the keys and values so far, which YAML's aliases can multiply.
	bytes int
	// open is true while the last setting takes further values.
	open bool
}

// add adds the scalars of a value. The scalars of a list become the values of one setting.
func (f *flattener) add(key string, value any, depth int) (err error) {
	const overhead = 16 // of a string, so that empty lists count too
	text, _ := value.(string)
	switch f.bytes += overhead + len(key) + len(text); {
	case depth > maxConfigDepth:
		return fmt.Errorf("the settings are nested more than %d levels deep", maxConfigDepth)
	case f.bytes > maxGeneratedBytes:
		return fmt.Errorf("the settings expand to more than %d MB", maxGeneratedBytes>>20)
	}
	switch value := value.(type) {
	case nil:
	case map[string]any:
		const merge = "<<" // YAML's key for defaults
		err = f.add(key, value[merge], depth+1)
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if err == nil && name != merge {
				f.open = false
				err = f.add(strings.TrimPrefix(key+"."+name, "."), value[name], depth+1)
			}
		}
	case []any:
		for i := 0; i < len(value) && err == nil; i++ {
			err = f.add(key, value[i], depth+1)
		}
	default:
		if !f.open || f.settings[len(f.settings)-1].key != key {
			f.settings = append(f.settings, setting{file: f.file, key: key, id: normalize(key)})
		}
		f.open = true
		last := &f.settings[len(f.settings)-1]
		last.values = append(last.values, fmt.Sprint(value))
	}
	return err
}

func parseJSON(text string) ([]any, error) {
	var document any
	err := json.Unmarshal([]byte(text), &document)
	return []any{document}, err
}

var (
	// Both patterns match strings too (group 1), so that their content stays as it is.
	jsonComment   = re(`("(?:[^"\\]|\\.)*")|//.*|(?s:/\*.*?(?:\*/|$))`)
	trailingComma = re(`("(?:[^"\\]|\\.)*")|,(\s*[}\]])`)
)

// parseCommentedJSON allows comments and trailing commas.
func parseCommentedJSON(text string) ([]any, error) {
	return parseJSON(trailingComma.ReplaceAllString(jsonComment.ReplaceAllString(text, "$1"), "$1$2"))
}

// dotEnvVariable matches a name (group 1) and its value, which may have several lines if it has quotes.
var dotEnvVariable = re(`(?m)^[ \t]*(?:export[ \t]+)?([\w.]+)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|(.*?)(?:[ \t]#.*)?$)`)

// parseDotEnv skips what it doesn't understand, because programs with other dialects share the file.
func parseDotEnv(text string) (documents []any, err error) {
	for _, match := range dotEnvVariable.FindAllStringSubmatch(text, -1) {
		documents = append(documents, map[string]any{match[1]: strings.Join(match[2:], "")})
	}
	return documents, nil
}

func parseTOML(text string) ([]any, error) {
	var document map[string]any
	err := toml.Unmarshal([]byte(text), &document)
	if located, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ := located.Position()
		err = fmt.Errorf("line %d isn't valid toml", line) // the library's message may quote a password
	}
	return []any{document}, err
}

var yamlErrorLine = re(`line \d+`)

func parseYAML(text string) (documents []any, err error) {
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var node yaml.Node
		if err := decoder.Decode(&node); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil { // the library's message may quote a password
			return nil, fmt.Errorf("%s isn't valid YAML", cmp.Or(yamlErrorLine.FindString(err.Error()), "the file"))
		}
		documents = append(documents, yamlValue(&node, map[*yaml.Node]any{}))
	}
}

// yamlValue replaces Node.Decode, which makes a number of the version 1.10, and takes quadratic time
// for the keys of a mapping. anchors has the values that aliases may refer to.
func yamlValue(node *yaml.Node, anchors map[*yaml.Node]any) (value any) {
	var children []any
	for _, child := range node.Content {
		children = append(children, yamlValue(child, anchors))
	}
	switch {
	case node.Kind == yaml.AliasNode:
		value = anchors[node.Alias]
	case node.Kind == yaml.MappingNode:
		mapping := map[string]any{}
		for pair := range slices.Chunk(children, 2) {
			key, _ := pair[0].(string)
			mapping[key] = pair[1]
		}
		value = mapping
	case node.Kind != yaml.ScalarNode:
		value = children
	case node.Tag != "!!null":
		value = node.Value
	}
	if node.Anchor != "" {
		anchors[node] = value
	}
	return value
}

var (
	// Spring divides a file of properties into documents, and numbers the elements of a list.
	documentSeparator = re(`(?m)^[#!]---$`)
	listIndex         = re(`\[\d+\]$`)
)

func parseProperties(text string) (documents []any, err error) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	for _, part := range documentSeparator.Split(text, -1) {
		parsed, err := loader.LoadBytes([]byte(part))
		if err != nil {
			return nil, err
		}
		document := map[string]any{}
		for _, key := range parsed.Keys() {
			name := listIndex.ReplaceAllString(key, "")
			earlier, _ := document[name].([]any)
			document[name] = append(earlier, parsed.GetString(key, ""))
		}
		documents = append(documents, document)
	}
	return documents, nil
}

// iniFormat returns a dialect of INI. The key k of the section [a "b"] becomes a.b.k.
func iniFormat(dialect ini.LoadOptions) format {
	dialect.SkipUnrecognizableLines, dialect.KeyValueDelimiters = true, "="
	return func(text string) ([]any, error) {
		parsed, err := ini.LoadSources(dialect, []byte(text))
		if err != nil {
			return nil, errors.New("a section or a quote isn't closed") // the library's message may quote a password
		}
		var document []any
		for _, section := range parsed.Sections() {
			title := strings.Fields(strings.ReplaceAll(strings.TrimPrefix(section.Name(), ini.DefaultSection), `"`, ""))
			for _, key := range section.Keys() {
				name := strings.Join(append(title, strings.TrimPrefix(key.Name(), "export ")), ".")
				document = append(document, map[string]any{name: key.Value()})
			}
		}
		return []any{document}, nil
	}
}

// assignedValue matches what follows a name in code. The value is the first literal or word.
const assignedValue = `["']?\s*[=:]\s*(?:\w+Of\(|\[)?\s*(?:"([^"\n]*)"|'([^'\n]*)'|([^\s,{}\]]+))`

var (
	codeComment = re(`(?m)^\s*(#|//).*|(?s:<!--.*?-->|^\s*/\*.*?\*/)`)
	// assignment matches name = value, name: value and <name>value.
	assignment = re(`([\w.-]+)(?:` + assignedValue + `|>([^<\s][^<]*)<)`)
)

// codeFormat finds the assignments in the parts of a program that match. It evaluates nothing, so
// its settings serve only to refuse a project and to name a table of versions.
func codeFormat(part string) format {
	parts := re(part)
	return func(text string) (documents []any, err error) {
		text = strings.Join(parts.FindAllString(codeComment.ReplaceAllString(text, ""), -1), "\n")
		for _, match := range assignment.FindAllStringSubmatch(text, -1) {
			documents = append(documents, map[string]any{match[1]: strings.Join(match[2:], "")})
		}
		return documents, nil
	}
}

// parseCode reads a whole program.
var parseCode = codeFormat(`(?s).+`)

// blockToken matches the name of a block (group 1), an assignment (from group 2), a string, a comment or a brace.
var blockToken = re(`["']?([\w.<>-]+)["']?\s*[=:]?\s*\{|["']?([\w.-]+)` + assignedValue + `|"[^"\n]*"|'[^'\n]*'|//.*|[{}]`)

// parseBlocks is like parseCode, but a key begins with the names of the blocks around it.
func parseBlocks(text string) ([]any, error) {
	type block struct {
		name    string
		entries []any
	}
	open := []block{{}}
	add := func(name string, value any) {
		current := &open[len(open)-1]
		current.entries = append(current.entries, map[string]any{name: value})
	}
	closeBlock := func() {
		closed := open[len(open)-1]
		open = open[:len(open)-1]
		add(closed.name, closed.entries)
	}
	for _, match := range blockToken.FindAllStringSubmatch(codeComment.ReplaceAllString(text, ""), -1) {
		switch {
		case match[1] != "" || match[0] == "{":
			open = append(open, block{name: match[1]})
		case match[0] == "}" && len(open) > 1:
			closeBlock()
		case match[2] != "":
			add(match[2], strings.Join(match[3:], ""))
		}
	}
	for len(open) > 1 {
		closeBlock()
	}
	return open[0].entries, nil
}
