package jsonpath

import "github.com/cockroachdb/apd/v3"

// Op says what a node does.
type Op uint8

// The operations.
const (
	Null Op = iota
	True
	False
	Number
	String
	Variable
	Root
	Current
	Last
	Key
	AnyKey
	AnyArray
	Index // [from, from to to]
	Any   // **{First to Last}
	Filter
	Method
	Datetime   // Left is the template, or nil
	Conversion // a method of PostgreSQL 17, such as .decimal(5, 2); Left and Right are its arguments, or nil
	Plus
	Minus
	Add
	Sub
	Mul
	Div
	Mod
	// The predicates.
	Or
	And
	Not
	IsUnknown
	Exists
	Equal
	NotEqual
	Less
	LessEqual
	Greater
	GreaterEqual
	StartsWith
	LikeRegex // Left by Str with Flags
)

// AnyLevel is the level "last" of **.
const AnyLevel = 1<<32 - 1

// Node is a step of a path, or an expression. It is never changed once parsed.
type Node struct {
	Op   Op
	Str  string // of a string, a variable, a key, a method, a pattern
	Num  *apd.Decimal
	Left *Node // the only operand of what has one
	// Right is the second operand.
	Right *Node
	// Subscripts are those of Index.
	Subscripts []Subscript
	// First and Last are the levels of Any.
	First, Last uint32
	// Flags are those of LikeRegex, in the order "ismxq".
	Flags string
	// Next is applied to what the node gives.
	Next *Node
}

// Subscript is from, or from to to.
type Subscript struct{ From, To *Node }

// symbols are the operators as they are written.
var symbols = map[Op]string{
	Plus: "+", Minus: "-", Add: "+", Sub: "-", Mul: "*", Div: "/", Mod: "%", Or: "||", And: "&&", Equal: "==",
	NotEqual: "!=", Less: "<", LessEqual: "<=", Greater: ">", GreaterEqual: ">=", StartsWith: "starts with",
}

// String is an operator as it is written.
func (o Op) String() string { return symbols[o] }

// predicate reports whether the node gives true, false or unknown, and nothing follows it.
func (n *Node) predicate() bool { return n.Op >= Or && n.Next == nil }

// priority is how tightly an operator binds.
func (n *Node) priority() int {
	switch n.Op {
	case Or:
		return 0
	case And:
		return 1
	case Equal, NotEqual, Less, LessEqual, Greater, GreaterEqual, StartsWith:
		return 2
	case Add, Sub:
		return 3
	case Mul, Div, Mod:
		return 4
	case Plus, Minus:
		return 5
	}
	return 6
}
