package ast

// JSONKind is a construct of SQL/JSON.
type JSONKind uint8

// The constructs. The arguments of an object are keys and values in turn.
const (
	JSONUnknown JSONKind = iota
	JSONObject
	JSONArray
	JSONObjectAgg
	JSONArrayAgg
	JSONArrayQuery // its argument is a subquery that applies JSON_ARRAYAGG to the query
	JSONPredicate
	JSONFormatted // an argument of a constructor, with FORMAT JSON
)

// String returns the keywords of the construct.
func (k JSONKind) String() string {
	return [...]string{"unknown", "JSON_OBJECT", "JSON_ARRAY", "JSON_OBJECTAGG", "JSON_ARRAYAGG", "JSON_ARRAY", "IS JSON", "FORMAT JSON"}[k]
}

// IsObject reports whether the construct makes an object.
func (k JSONKind) IsObject() bool { return k == JSONObject || k == JSONObjectAgg }

// JSONClauses are the clauses of a construct that name no type.
type JSONClauses struct {
	Kind                     JSONKind
	AbsentOnNull, UniqueKeys bool
	// ItemType is OBJECT, ARRAY or SCALAR after IS JSON, "" for any value.
	ItemType string
	// Format is set for FORMAT JSON, and Encoding is its ENCODING or "".
	Format   bool
	Encoding string
}

// JSON is what a construct has beside its arguments.
type JSON struct {
	JSONClauses
	Returning *TypeName
	FormatAt  At
}
