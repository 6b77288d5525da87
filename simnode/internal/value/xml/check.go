package xml

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// maxDepth is libxml2's limit for elements inside elements.
const maxDepth = 256

var (
	illegalCharacter = regexp.MustCompile(`[\x00-\x08\x0b\x0c\x0e-\x1f\x{fffe}\x{ffff}]`)
	// spacedAttributes matches a tag in which white space follows each value but the last.
	spacedAttributes = regexp.MustCompile(`^[^"']*(?:(?:"[^"]*"|'[^']*')(?:[\s/>][^"']*))*$`)
	doctype          = regexp.MustCompile(`^DOCTYPE\s*[^\s\[]+\s*(SYSTEM|PUBLIC)?`)
	declaredEntity   = regexp.MustCompile(`<!ENTITY\s+([^\s%]+)`)
	usedEntity       = regexp.MustCompile(`&([^\s&;#]+);`)
)

// checker has the rules of well-formedness that package encoding/xml leaves to its caller.
type checker struct {
	text    string
	decoder *xml.Decoder
	open    []xml.Name // the elements that haven't ended
	// document is set by a DOCTYPE. One root element must follow, and no text outside it.
	document bool
	// begun is set by the first element or text.
	begun bool
}

// checkContent returns the first fault of a text without an XML declaration.
func checkContent(text string) error {
	if c := illegalCharacter.FindString(text); c != "" {
		return fmt.Errorf("illegal character %+q", c)
	}
	c := checker{text: text, decoder: xml.NewDecoder(strings.NewReader(text))}
	for {
		from := c.decoder.InputOffset()
		token, err := c.decoder.RawToken()
		if errors.Is(err, io.EOF) {
			return c.end()
		}
		if err != nil {
			return err
		}
		if err := c.token(token, text[from:c.decoder.InputOffset()]); err != nil {
			line, _ := c.decoder.InputPos()
			return &xml.SyntaxError{Msg: err.Error(), Line: line}
		}
	}
}

func (c *checker) token(token xml.Token, source string) error {
	switch t := token.(type) {
	case xml.StartElement:
		return c.start(t, source)
	case xml.EndElement:
		if len(c.open) == 0 || c.open[len(c.open)-1] != t.Name {
			return fmt.Errorf("unexpected end tag </%s>", t.Name.Local)
		}
		c.open = c.open[:len(c.open)-1]
	case xml.CharData:
		if len(c.open) > 0 || strings.Trim(source, " \t\r\n") == "" {
			return nil
		}
		if c.document {
			return errors.New("text outside the root element")
		}
		c.begun = true
	case xml.ProcInst:
		if strings.EqualFold(t.Target, "xml") {
			return errors.New("an XML declaration is allowed only at the start")
		}
	case xml.Directive:
		return c.directive(string(t))
	}
	return nil
}

func (c *checker) start(e xml.StartElement, source string) error {
	switch {
	case c.document && c.begun && len(c.open) == 0:
		return errors.New("a second root element")
	case len(c.open) == maxDepth:
		return fmt.Errorf("elements are nested more than %d deep", maxDepth)
	case len(e.Attr) > 1 && !spacedAttributes.MatchString(source):
		return errors.New("no white space between attributes")
	}
	seen := map[xml.Name]bool{}
	for _, a := range e.Attr {
		if seen[a.Name] {
			return fmt.Errorf("attribute %s is given twice", a.Name.Local)
		}
		seen[a.Name] = true
	}
	c.open, c.begun = append(c.open, e.Name), true
	return nil
}

// directive accepts one DOCTYPE before the content, and tells the decoder its entities.
func (c *checker) directive(text string) error {
	m := doctype.FindStringSubmatch(text)
	if m == nil || c.document || c.begun {
		return errors.New("unexpected declaration")
	}
	entities := declaredEntity.FindAllStringSubmatch(text, -1)
	if m[1] != "" { // an external DTD may declare any entity
		entities = usedEntity.FindAllStringSubmatch(c.text, -1)
	}
	c.document, c.decoder.Entity = true, map[string]string{}
	for _, e := range entities {
		c.decoder.Entity[e[1]] = ""
	}
	return nil
}

func (c *checker) end() error {
	switch {
	case len(c.open) > 0:
		return fmt.Errorf("element <%s> isn't closed", c.open[len(c.open)-1].Local)
	case c.document && !c.begun:
		return errors.New("the document has no root element")
	}
	return nil
}
