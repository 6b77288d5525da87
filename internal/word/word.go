package word

import "fmt"

// Read sets into to the value whose String is text. The error names the type.
func Read[T interface {
	~uint8
	fmt.Stringer
}](text []byte, into *T) error {
	for i := range 256 {
		if v := T(i); v.String() == string(text) {
			*into = v
			return nil
		}
	}
	return fmt.Errorf("no %T is called %q", *into, text)
}
