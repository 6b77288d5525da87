package migration

import (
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

// configFile describes a file in which a tool may find settings.
type configFile struct {
	name  string
	parse format
	// mentions is set for a file that other programs use too. A file that doesn't match isn't parsed.
	mentions *regexp.Regexp
}

// format parses a text into its documents, which consist of maps, slices and scalars.
type format func(text string) ([]any, error)

// readDocuments returns the settings of each document of a file. A missing file has none.
func (s *files) readDocuments(dir string, file configFile) ([]config, error) {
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
	configs := make([]config, len(documents))
	for i := 0; i < len(documents) && err == nil; i++ {
		err = configs[i].flatten(name, "", documents[i], 0)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return configs, nil
}

// readConfig returns the settings of the files in a folder. Later files override earlier ones.
func (s *files) readConfig(dir string, files ...configFile) (config, error) {
	var all config
	for _, file := range files {
		documents, err := s.readDocuments(dir, file)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.Concat(documents...)...)
	}
	return all, nil
}

// flatten adds the scalars of a document. The scalars of a list become the values of one setting.
func (c *config) flatten(file, key string, value any, depth int) (err error) {
	if depth > maxConfigDepth {
		return fmt.Errorf("the settings are nested more than %d levels deep", maxConfigDepth)
	}
	switch value := value.(type) {
	case nil:
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if err = c.flatten(file, strings.TrimPrefix(key+"."+name, "."), value[name], depth+1); err != nil {
				break
			}
		}
	case []any:
		for i := 0; i < len(value) && err == nil; i++ {
			err = c.flatten(file, key, value[i], depth+1)
		}
	default:
		if n := len(*c); n == 0 || (*c)[n-1].key != key {
			*c = append(*c, setting{file: file, key: key, id: normalize(key)})
		}
		last := &(*c)[len(*c)-1]
		last.values = append(last.values, fmt.Sprint(value))
	}
	return err
}

func parseJSON(text string) ([]any, error) {
	var document any
	err := json.Unmarshal([]byte(text), &document)
	return []any{document}, err
}

func parseTOML(text string) ([]any, error) {
	var document map[string]any
	err := toml.Unmarshal([]byte(text), &document)
	if located := new(toml.DecodeError); errors.As(err, &located) {
		line, _ := located.Position()
		err = fmt.Errorf("line %d isn't valid toml", line) // the library's message may quote a password
	}
	return []any{document}, err
}

func parseYAML(text string) (documents []any, err error) {
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var node yaml.Node
		if err := decoder.Decode(&node); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		keepScalarsAsText(&node)
		var document any
		if err := node.Decode(&document); err != nil {
			return nil, err
		}
		documents = append(documents, document)
	}
}

// keepScalarsAsText keeps a version such as 1.10 from becoming a number.
func keepScalarsAsText(node *yaml.Node) {
	if node.Kind == yaml.ScalarNode && node.Tag != "!!merge" && node.Tag != "!!null" {
		node.Tag = "!!str"
	}
	for _, child := range node.Content {
		keepScalarsAsText(child)
	}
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
		var document []any
		for _, key := range parsed.Keys() {
			document = append(document, map[string]any{listIndex.ReplaceAllString(key, ""): parsed.GetString(key, "")})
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

var (
	codeComment = re(`(?m)^\s*(#|//).*|(?s:<!--.*?-->)`)
	// assignment matches name = value, name: value and <name>value. The value is the first literal or word.
	assignment = re(`([\w.-]+)(?:["']?\s*[=:]\s*(?:\w+Of\(|\[)?\s*(?:"([^"\n]*)"|'([^'\n]*)'|([^\s,{}\]]+))|>([^<\s][^<]*)<)`)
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
