package textsearch

import (
	"bytes"
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// maxOperators is how many a query may have: PostgreSQL's stack of 2 MB ends at about as
// many, for all of them may stand inside each other.
const maxOperators = 20000

func errDeep() error { return sqlerr.TooDeep(maxOperators, "operators in a tsquery") }

// DecodeQuery reads the binary form.
func DecodeQuery(b []byte) (*Query, error) {
	wrong := sqlerr.New("22P03", "invalid tsquery in binary form")
	if len(b) < 4 {
		return nil, wrong
	}
	d := &decoding{left: binary.BigEndian.Uint32(b), rest: b[4:]}
	if d.left > 2*maxOperators+1 {
		return nil, errDeep()
	}
	q := &Query{}
	if d.left > 0 {
		q.Root = d.node()
	}
	if d.wrong || d.left > 0 || len(d.rest) > 0 {
		return nil, wrong
	}
	return q, nil
}

// decoding reads the nodes of a query, of which some are left.
type decoding struct {
	left  uint32
	rest  []byte
	wrong bool
}

// take gives the next n bytes, zeros if there are none.
func (d *decoding) take(n int) []byte {
	if len(d.rest) < n {
		d.wrong, d.rest = true, nil
		return make([]byte, n)
	}
	out := d.rest[:n]
	d.rest = d.rest[n:]
	return out
}

func (d *decoding) node() *Node {
	if d.wrong = d.wrong || d.left == 0; d.wrong {
		return nil
	}
	d.left--
	if d.take(1)[0] == 1 {
		flags := d.take(2)
		word, rest, ok := bytes.Cut(d.rest, []byte{0})
		d.rest, d.wrong = rest, d.wrong || !ok
		return &Node{Weights: flags[0], Prefix: flags[1] != 0, Word: string(word)}
	}
	n, code := &Node{}, d.take(1)[0]
	for op, c := range opCodes {
		if c == code {
			n.Op = op
		}
	}
	if n.Op == Phrase {
		n.Distance = int(binary.BigEndian.Uint16(d.take(2)))
	}
	d.wrong = d.wrong || n.Op == Word
	if n.Right = d.node(); n.Op != Not {
		n.Left = d.node()
	}
	return n
}
