package parse

import (
	"slices"

	"google.golang.org/protobuf/proto"
)

// carry refuses m if it has a field set other than those named: the translation
// of m looks at these and at nothing else.
func (t *translator) carry(m proto.Message, fields ...string) {
	r := m.ProtoReflect()
	all := r.Descriptor().Fields()
	for i := range all.Len() {
		fd := all.Get(i)
		if name := string(fd.Name()); !slices.Contains(fields, name) && r.Has(fd) {
			t.unsupported(fieldFeature(string(r.Descriptor().Name()), name))
			return
		}
	}
}
