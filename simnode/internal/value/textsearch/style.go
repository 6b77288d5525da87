package textsearch

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Style is the options of ts_headline.
type Style struct {
	start, stop, delimiter        string
	least, most, short, fragments int
	all                           bool
}

var option = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^"?([^\s="]+)"?\s*=\s*("(?:[^"]|"")*"|'(?:[^']|'')*'|[^\s"'][^\s,]*)`)
})

// ParseStyle reads a list of name=value; "" gives the defaults.
func ParseStyle(text string) (Style, error) {
	s := Style{start: "<b>", stop: "</b>", delimiter: " ... ", least: 15, most: 35, short: 3}
	const between = ", \t\r\n"
	for rest := strings.TrimLeft(text, between); rest != ""; {
		m := option().FindStringSubmatch(rest)
		if m == nil {
			return s, sqlerr.New("42601", "invalid parameter list format: \"%s\"", text)
		}
		value := m[2]
		if quote := value[:1]; quote == `"` || quote == "'" {
			value = strings.ReplaceAll(value[1:len(value)-1], quote+quote, quote)
		}
		if err := s.set(m[1], value); err != nil {
			return s, err
		}
		rest = strings.TrimLeft(rest[len(m[0]):], between)
	}
	switch {
	case s.all:
	case s.least >= s.most:
		return s, sqlerr.New("22023", "MinWords should be less than MaxWords")
	case s.least <= 0:
		return s, sqlerr.New("22023", "MinWords should be positive")
	case s.short < 0:
		return s, sqlerr.New("22023", "ShortWord should be >= 0")
	case s.fragments < 0:
		return s, sqlerr.New("22023", "MaxFragments should be >= 0")
	}
	return s, nil
}

func (s *Style) set(name, value string) error {
	key := strings.ToLower(name)
	text := map[string]*string{"startsel": &s.start, "stopsel": &s.stop, "fragmentdelimiter": &s.delimiter}[key]
	number := map[string]*int{"minwords": &s.least, "maxwords": &s.most, "shortword": &s.short, "maxfragments": &s.fragments}[key]
	switch {
	case text != nil:
		*text = value
	case number != nil:
		n, err := strconv.ParseInt(value, 10, 32)
		if err != nil {
			return sqlerr.New("22P02", "invalid input syntax for type integer: \"%s\"", value)
		}
		*number = int(n)
	case key == "highlightall":
		s.all = slices.Contains([]string{"1", "on", "true", "t", "y", "yes"}, strings.ToLower(value))
	default:
		return sqlerr.New("22023", "unrecognized headline parameter: \"%s\"", name)
	}
	return nil
}
