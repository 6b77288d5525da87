package copydata

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/charset"
)

// Format is the format of the data.
type Format uint8

// The formats.
const (
	Unknown Format = iota
	Text
	CSV
	Binary
)

// Header says what the first line is.
type Header uint8

// The headers.
const (
	NoHeader Header = iota
	WithHeader
	MatchHeader // the names must be those of the columns
)

// Options are those of one COPY, with the defaults filled in.
type Options struct {
	// StrictMarker follows PostgreSQL 18: the end-of-copy marker must be alone on its line, and CSV has none.
	StrictMarker     bool
	version          pgdata.Version
	Format           Format
	Header           Header
	Delimiter        byte
	Null             string
	Quote, Escape    byte
	ForceQuoteAll    bool
	ForceQuote       []string
	ForceNotNull     []string
	ForceNull        []string
	Encoding         charset.Encoding // of text and csv
	delimiter, quote string
	escape           string
	null             *string
}

// NewOptions reads the options of a COPY, whose direction is from. Errors are
// *sqlerr.Error.
func NewOptions(list []ast.Option, from bool, version pgdata.Version) (*Options, error) {
	o := &Options{StrictMarker: version >= pgdata.V18, version: version}
	seen := map[string]bool{}
	for _, option := range list {
		if seen[option.Name] {
			return nil, sqlerr.New("42601", "conflicting or redundant options").At(option.Position())
		}
		seen[option.Name] = true
		if err := o.take(option); err != nil {
			return nil, err
		}
	}
	if o.Format == Unknown {
		o.Format = Text
	}
	if o.Format == Binary {
		o.Encoding = charset.Encoding{}
		switch {
		case seen["delimiter"]:
			return nil, sqlerr.New("42601", "cannot specify DELIMITER in BINARY mode")
		case seen["null"]:
			return nil, sqlerr.New("42601", "cannot specify NULL in BINARY mode")
		}
	}
	o.defaults()
	if err := o.checkMarks(seen); err != nil {
		return nil, err
	}
	return o, o.checkLists(from, seen)
}

func (o *Options) take(option ast.Option) error {
	switch option.Name {
	case "format":
		formats := map[string]Format{"text": Text, "csv": CSV, "binary": Binary}
		if o.Format = formats[option.Value]; o.Format == Unknown {
			return sqlerr.New("22023", "COPY format \"%s\" not recognized", option.Value).At(option.Position())
		}
	case "freeze":
		_, err := boolean(option)
		return err
	case "delimiter":
		o.delimiter = option.Value
		return given(option)
	case "null":
		o.null = &option.Value
		return given(option)
	case "header":
		return o.takeHeader(option)
	case "quote":
		o.quote = option.Value
		return given(option)
	case "escape":
		o.escape = option.Value
		return given(option)
	case "force_quote":
		o.ForceQuoteAll, o.ForceQuote = option.Star, option.List
		return names(option, option.Star)
	case "force_not_null":
		o.ForceNotNull = option.List
		return names(option, false)
	case "force_null":
		o.ForceNull = option.List
		return names(option, false)
	case "encoding":
		return o.takeEncoding(option)
	case "log_verbosity":
		return o.checkVerbosity(option)
	default:
		return errUnknownOption(option).ForOption("COPY", option.Name)
	}
	return nil
}

func errUnknownOption(option ast.Option) *sqlerr.Error {
	return sqlerr.New("42601", "option \"%s\" not recognized", option.Name).At(option.Position())
}

// checkVerbosity checks LOG_VERBOSITY. That option only affects the notices of ON_ERROR, which isn't simulated.
func (o *Options) checkVerbosity(option ast.Option) error {
	switch value := strings.ToLower(option.Value); {
	case o.version < pgdata.V17:
		return errUnknownOption(option).SimulatedSince(17, "COPY … LOG_VERBOSITY")
	case !option.Given:
		return given(option)
	case value == "default", value == "verbose", value == "silent" && o.version >= pgdata.V18:
		return nil
	default:
		return sqlerr.New("22023", "COPY LOG_VERBOSITY \"%s\" not recognized", option.Value).At(option.Position())
	}
}

func (o *Options) takeEncoding(option ast.Option) (err error) {
	if err := given(option); err != nil {
		return err
	}
	o.Encoding, err = charset.Named(option.Value, "encoding")
	if sqlerr.HasCode(err, "22023") {
		return sqlerr.New("22023", "argument to option \"encoding\" must be a valid encoding name").At(option.Position())
	}
	return err
}

func given(option ast.Option) error {
	if !option.Given {
		return sqlerr.New("42601", "%s requires a parameter", option.Name)
	}
	return nil
}

func names(option ast.Option, star bool) error {
	if option.List == nil && !star {
		err := sqlerr.New("22023", "argument to option \"%s\" must be a list of column names", option.Name).At(option.Position())
		if option.Star {
			return err.ForOption("COPY", option.Name+" *")
		}
		return err
	}
	return nil
}

// boolean reads the value of an option as PostgreSQL's defGetBoolean does.
func boolean(option ast.Option) (bool, error) {
	if !option.Given {
		return true, nil
	}
	switch value := strings.ToLower(option.Value); value {
	case "true", "on":
		return true, nil
	case "false", "off":
		return false, nil
	case "1", "0":
		if option.Number {
			return value == "1", nil
		}
	}
	return false, sqlerr.New("42601", "%s requires a Boolean value", option.Name)
}

func (o *Options) takeHeader(option ast.Option) error {
	if strings.EqualFold(option.Value, "match") {
		o.Header = MatchHeader
		return nil
	}
	on, err := boolean(option)
	if err != nil {
		return sqlerr.New("42601", "%s requires a Boolean value or \"match\"", option.Name)
	}
	if on {
		o.Header = WithHeader
	}
	return nil
}

func (o *Options) defaults() {
	csv := o.Format == CSV
	if o.delimiter == "" {
		if o.delimiter = "\t"; csv {
			o.delimiter = ","
		}
	}
	switch {
	case o.null != nil:
		o.Null = *o.null
	case !csv:
		o.Null = `\N`
	}
	if csv && o.quote == "" {
		o.quote = `"`
	}
	if csv && o.escape == "" {
		o.escape = o.quote
	}
}

// checkMarks checks the characters that delimit and quote, in PostgreSQL's order.
func (o *Options) checkMarks(seen map[string]bool) error {
	csv := o.Format == CSV
	switch {
	case len(o.delimiter) != 1:
		return sqlerr.New("0A000", "COPY delimiter must be a single one-byte character")
	case strings.ContainsAny(o.delimiter, "\r\n"):
		return sqlerr.New("22023", "COPY delimiter cannot be newline or carriage return")
	case strings.ContainsAny(o.Null, "\r\n"):
		return sqlerr.New("22023", "COPY null representation cannot use newline or carriage return")
	case !csv && strings.Contains(`\.abcdefghijklmnopqrstuvwxyz0123456789`, o.delimiter):
		return sqlerr.New("22023", "COPY delimiter cannot be \"%s\"", o.delimiter)
	case o.Format == Binary && o.Header != NoHeader:
		return sqlerr.New("0A000", "cannot specify HEADER in BINARY mode")
	case !csv && seen["quote"]:
		return sqlerr.New("0A000", "COPY quote available only in CSV mode")
	case csv && len(o.quote) != 1:
		return sqlerr.New("0A000", "COPY quote must be a single one-byte character")
	case csv && o.delimiter == o.quote:
		return sqlerr.New("22023", "COPY delimiter and quote must be different")
	case !csv && seen["escape"]:
		return sqlerr.New("0A000", "COPY escape available only in CSV mode")
	case csv && len(o.escape) != 1:
		return sqlerr.New("0A000", "COPY escape must be a single one-byte character")
	}
	o.Delimiter = o.delimiter[0]
	if csv {
		o.Quote, o.Escape = o.quote[0], o.escape[0]
	}
	return nil
}

func (o *Options) checkLists(from bool, seen map[string]bool) error {
	csv := o.Format == CSV
	for _, list := range []struct {
		option, words string
		from          bool
	}{{"force_quote", "force quote", false}, {"force_not_null", "force not null", true}, {"force_null", "force null", true}} {
		switch {
		case !seen[list.option]:
		case !csv:
			return sqlerr.New("0A000", "COPY %s available only in CSV mode", list.words)
		case list.from && !from:
			return sqlerr.New("0A000", "COPY %s only available using COPY FROM", list.words)
		case !list.from && from:
			return sqlerr.New("0A000", "COPY %s only available using COPY TO", list.words)
		}
	}
	switch {
	case strings.Contains(o.Null, o.delimiter):
		return sqlerr.New("0A000", "COPY delimiter must not appear in the NULL specification")
	case csv && strings.Contains(o.Null, o.quote):
		return sqlerr.New("0A000", "CSV quote character must not appear in the NULL specification")
	case o.Header == MatchHeader && !from:
		return sqlerr.New("0A000", "cannot use \"match\" with HEADER in COPY TO")
	}
	return nil
}
