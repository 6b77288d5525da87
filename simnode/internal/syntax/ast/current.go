package ast

// CurrentOf is the condition of WHERE CURRENT OF.
type CurrentOf struct {
	At
	Cursor string
}

func (*CurrentOf) expr() {}
