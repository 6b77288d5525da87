package tochar

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// Standard is a template that is read as the SQL standard says: a text must have all of its
// parts and nothing else. The method .datetime() of jsonpath takes such templates.
type Standard struct {
	// Dated, Timed and Zoned say which kinds of patterns it has.
	Dated, Timed, Zoned bool

	items []item
}

// NewStandard takes a template apart. Errors: 22007.
func NewStandard(template string) (Standard, error) {
	s := Standard{items: dateItems(template)}
	for _, it := range s.items {
		switch name := it.family(); {
		case it.kind != isField:
			if !it.quoted && !strings.Contains("-./,':; ", it.name) {
				return s, sqlerr.New("22007", "invalid datetime format separator: \"%s\"", it.name)
			}
		case strings.Contains(" PM HH MI SS SSSS MS US ", " "+name+" "):
			s.Timed = true
		case strings.Contains(" TZ TZH TZM OF ", " "+name+" "):
			s.Zoned = true
		case name != "FX":
			s.Dated = true
		}
	}
	return s, nil
}

// Read reads a text along the template.
func (s Standard) Read(text string) (Reading, error) {
	r := &reader{rest: text, said: map[string]int{}, exact: true, standard: true}
	if err := r.read(s.items); err != nil {
		return Reading{}, err
	}
	if interval.Run(r.rest, interval.IsSpace) < len(r.rest) {
		return Reading{}, sqlerr.New("22007", "trailing characters remain in input string after datetime format")
	}
	out, err := r.reading(text)
	switch {
	case err != nil || s.Timed:
	case !s.Dated:
		err = sqlerr.New("22007", "datetime format is not dated and not timed")
	case s.Zoned:
		err = sqlerr.New("22007", "datetime format is zoned but not timed")
	}
	return out, err
}

func unmatched(it item) error {
	if it.quoted {
		return sqlerr.New("22007", "unmatched format character \"%s\"", it.name)
	}
	return sqlerr.New("22007", "unmatched format separator \"%s\"", it.name)
}
