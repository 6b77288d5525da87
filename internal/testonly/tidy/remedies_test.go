package tidy_test

import (
	"go/ast"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/tidy"
)

// An operator who reads a log can restart a program, but can't call its functions.
func TestMessagesOfferMoreThanReset(t *testing.T) {
	files, err := tidy.Load(os.DirFS("../../.."))
	require.NoError(t, err)
	for _, f := range files {
		for n := range ast.Preorder(f.Syntax) {
			literal, ok := n.(*ast.BasicLit)
			if ok && !f.Test && strings.Contains(literal.Value, "Cluster.Reset") && !strings.Contains(literal.Value, "restart the program") {
				t.Errorf("%s: %s names no step for an operator", f.Package, literal.Value)
			}
		}
	}
}
