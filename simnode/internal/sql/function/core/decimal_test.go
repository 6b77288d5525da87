package core

import (
	"testing"

	"github.com/cockroachdb/apd/v3"
	"github.com/stretchr/testify/require"
)

func TestSetSumOverEitherTerm(t *testing.T) {
	const wide = "340282366920938463463374607431768211456" // too wide for a BigInt's inline words
	for _, c := range [][3]string{
		{"1.5", "2.25", "3.75"},
		{"-1.5", "-2.25", "-3.75"},
		{"1.5", "-2.25", "-0.75"},
		{"-1.5", "2.25", "0.75"},
		{"-1.50", "1.5", "0.00"},
		{"0", "-1", "-1"},
		{"-" + wide, wide + ".5", "0.5"},
		{"-" + wide, "0.5", "-340282366920938463463374607431768211455.5"},
	} {
		for target := range 2 {
			var terms [2]apd.Decimal
			for i := range terms {
				_, _, err := terms[i].SetString(c[i])
				require.NoError(t, err)
			}
			setSum(&terms[target], &terms[0], &terms[1])
			require.Equal(t, c[2], terms[target].Text('f'), "%s + %s", c[0], c[1])
			require.Equal(t, c[1-target], terms[1-target].Text('f'), "the other term")
		}
	}
}
