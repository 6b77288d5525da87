package dialect

import (
	"fmt"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/internal/simsupport/waiver"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// ruleFor has the rules by their features.
var ruleFor = sync.OnceValue(func() map[string]*rule {
	index := make(map[string]*rule)
	for _, group := range rules {
		for i := range group.rules {
			for feature := range strings.FieldsSeq(group.rules[i].features) {
				index[feature] = &group.rules[i]
			}
		}
	}
	return index
})

// verdict keeps the first refusal of a statement that the statement doesn't waive.
type verdict struct {
	sql     string
	refusal *sqlerr.Error
}

// use notes that the statement uses a feature, and reports whether a rule refuses that. position
// may be 0. name replaces the placeholder in the rule's message.
func (v *verdict) use(feature string, position int32, name string) bool {
	return v.useFor("", feature, position, name)
}

// useFor is use for a feature of a column, which the error's detail names.
func (v *verdict) useFor(column, feature string, position int32, name string) bool {
	r := ruleFor()[feature]
	if r == nil || v.refusal != nil {
		return r != nil
	}
	// The syntax and the catalog may both show a feature, and spell its name differently.
	key := fmt.Sprint(r.features, position, column)
	if position == 0 {
		key += name
	}
	if id := waiver.ID(key); !waiver.Has(v.sql, id) {
		message := strings.Replace(r.message, "<name>", name, 1)
		v.refusal = &sqlerr.Error{Severity: "ERROR", Code: r.code, Message: message, Hint: r.hint, Position: position, Routine: id}
		if column != "" {
			v.refusal.Column, v.refusal.Detail = column, `The column is "`+column+`".`
		}
	}
	return true
}

// err returns the refusal, or nil.
func (v *verdict) err() error {
	if v.refusal == nil {
		return nil
	}
	return v.refusal
}
