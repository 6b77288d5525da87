package checkpoint

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// Encode returns the byte form: a header, a piece for each record, and two for each page. The
// pieces of the pages alias c.
func (c *Checkpoint) Encode() [][]byte {
	v, records := c.value(), c.Records()
	for _, n := range v.notices {
		records = append(records, Logged{n.LSN, message.Record{Kind: message.RecordCommit, Writes: []txlog.Write{n.Write}}})
	}
	var header []byte
	for _, n := range []uint64{uint64(v.lsn), uint64(v.dropped), uint64(len(records))} {
		header = binary.BigEndian.AppendUint64(header, n)
	}
	pieces := append(make([][]byte, 0, 1+len(records)+2*len(v.pages)), header)
	for _, r := range records {
		pieces = append(pieces, message.Encode(message.Committed{LSN: r.LSN, Record: r.Record}))
	}
	for _, p := range v.pages {
		pieces = append(pieces, p.Writes, p.lsns)
	}
	return pieces
}

// Decode reads what Encode has returned. It copies each piece, so that a row which stays in use
// doesn't keep the whole message alive.
// Errors wrap those of message.Decode.
func Decode(pieces [][]byte) (*Checkpoint, error) {
	if len(pieces) == 0 || len(pieces[0]) != 3*8 {
		return nil, malformed("header")
	}
	field := func(i int) uint64 { return binary.BigEndian.Uint64(pieces[0][8*i:]) }
	c := &Checkpoint{lsn: txlog.LSN(field(0)), dropped: txlog.LSN(field(1)), standing: map[subject]Logged{}}
	records, rest := field(2), pieces[1:]
	if records > uint64(len(rest)) || (uint64(len(rest))-records)%2 != 0 {
		return nil, malformed("number of pieces")
	}
	for _, piece := range rest[:records] {
		if err := c.decodeRecord(slices.Clone(piece)); err != nil {
			return nil, err
		}
	}
	var room []txlog.Write
	for rest = rest[records:]; len(rest) > 0; rest = rest[2:] {
		p, last := pageOf(slices.Clone(rest[0]), slices.Clone(rest[1]), &room), len(c.pages)-1
		if p == nil || p.Newest > c.lsn || last >= 0 && order(c.pages[last].Table, c.pages[last].Last, p.Table, p.First) >= 0 {
			return nil, malformed("page")
		}
		c.pages = append(c.pages, p)
	}
	return c, nil
}

func (c *Checkpoint) decodeRecord(piece []byte) error {
	m, err := message.Decode(piece)
	if err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	logged, ok := m.(message.Committed)
	switch r := &logged.Record; {
	case !ok:
		return malformed("record")
	case r.Kind == message.RecordPart:
		c.parts = append(c.parts, Logged{logged.LSN, *r})
	case r.Kind == message.RecordCommit:
		for _, w := range r.Writes {
			c.notices = append(c.notices, Row{w, logged.LSN})
		}
	default:
		c.standing[subjectOf(r)] = Logged{logged.LSN, *r}
	}
	return nil
}

func malformed(what string) error {
	return fmt.Errorf("checkpoint: %s: %w", what, message.ErrMalformed)
}
