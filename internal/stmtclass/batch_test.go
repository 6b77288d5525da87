package stmtclass

import (
	"maps"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These are the reasons why both merges leave a field out.
const (
	onlyForOneText = "the driver reads it only for a single statement"
	explainsClass  = "it explains Class"
	neverCached    = "it says whether a cached Info still holds, and a batch's Info isn't cached"
)

// omittedFromBatch has the fields that AddToBatch leaves out, with the reasons.
var omittedFromBatch = map[string]string{
	"Class":             "like any text of several commands, the batch is a Write",
	"Why":               explainsClass,
	"wordStart":         explainsClass,
	"wordEnd":           explainsClass,
	"Control":           "it names a text that is one command; ControlsTx covers a batch, and the exchange asks each statement",
	"InSteps":           "the exchange asks the statements that have run; the server refuses such a command after another",
	"Declares":          "it makes a text count as a write, which the batch is anyway",
	"Streams":           onlyForOneText,
	"UsesSequenceState": onlyForOneText,
	"MayReturnRows":     onlyForOneText,
	"HasParameters":     onlyForOneText,
	"Malformed":         "the server parses each statement alone, so a malformed one hides no command",
	"Ambiguous":         "each statement is one command in any syntax, and its Info includes what it does in all",
	"syntax":            "it belongs to Ambiguous",
	"version":           neverCached,
	"versioned":         neverCached,
}

// omittedFromRepresentative has the further fields that Representing takes from its own statement.
func omittedFromRepresentative() map[string]string {
	omitted := map[string]string{
		"Commands": "the batch is sent, retried and fenced like one statement",
		"DML":      "it is the same for all statements",
		"Schema":   "the only such DML is SELECT INTO, which leaves session state",
	}
	maps.Copy(omitted, omittedFromBatch)
	for _, name := range []string{
		"Control", "Declares", "InSteps", "Streams",
		"ControlsTx", "EndsTx", "Commits", "CommitsEarly", "Releases", "Procedural", "Utility", "Truncates", "AltersSystem", "Copy", "CopyIn",
	} {
		omitted[name] = "no DML has it"
	}
	omitted["Class"] = "the representative is a write if there is one"
	return omitted
}

func TestEachFieldIsMergedOrOmittedWithAReason(t *testing.T) {
	t.Run("AddToBatch", func(t *testing.T) {
		checkMerge(t, omittedFromBatch, func(other Info) Info {
			all := Info{DML: true}
			all.AddToBatch(&other)
			all.AddToBatch(&Info{DML: true}) // a later statement must not take the field back
			return all
		})
	})
	t.Run("Representing", func(t *testing.T) {
		checkMerge(t, omittedFromRepresentative(), func(all Info) Info { return Info{}.Representing(&all, 1) })
	})
}

// checkMerge sets each field of merge's argument in turn, and sees whether that changes it in the result.
func checkMerge(t *testing.T, omitted map[string]string, merge func(Info) Info) {
	for name := range omitted {
		_, exists := reflect.TypeFor[Info]().FieldByName(name)
		assert.True(t, exists, "Info has no field %s", name)
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Info]()) {
		isMerged := false // a test can't set an unexported field, so that must be listed
		if field.IsExported() {
			var other Info
			setNonZero(t, reflect.ValueOf(&other).Elem().FieldByIndex(field.Index))
			valueAfter := func(other Info) any { return reflect.ValueOf(merge(other)).FieldByIndex(field.Index).Interface() }
			isMerged = valueAfter(other) != valueAfter(Info{})
		}
		assert.NotEqual(t, isMerged, omitted[field.Name] != "", "%s must be either merged, or listed as omitted", field.Name)
	}
}

func setNonZero(t *testing.T, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	default:
		require.True(t, v.CanUint(), "a field of the type %v", v.Type())
		v.SetUint(1)
	}
}
