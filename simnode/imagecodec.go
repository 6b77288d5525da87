package simnode

import (
	"bytes"
	"encoding/gob"
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
)

// encodedImage is the byte form of an Image. Only the code that has written it may read it: the forms of rows
// and descriptors change between versions of this module.
type encodedImage struct {
	Checkpoint   [][]byte
	Sequences    sequence.Saved
	Transactions uint64
	Generation   uint64
	Roles        map[string]string
	DSQL         bool
	Version      int
	Database     string
}

// EncodeImage returns the byte form of an image. It has the passwords of Config.Roles.
func (testAPI) EncodeImage(im *Image) ([]byte, error) {
	var out bytes.Buffer
	err := gob.NewEncoder(&out).Encode(encodedImage{
		Checkpoint: im.rows.Checkpoint().Encode(), Sequences: im.sequences, Transactions: im.transactions,
		Generation: im.generation, Roles: im.roles, DSQL: im.dsql, Version: im.version, Database: im.database,
	})
	return out.Bytes(), err
}

// DecodeImage reads what EncodeImage has returned in the same version of this module.
func (testAPI) DecodeImage(data []byte) (*Image, error) {
	var e encodedImage
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&e); err != nil {
		return nil, fmt.Errorf("simnode: decoding an image: %w", err)
	}
	base, err := checkpoint.Decode(e.Checkpoint)
	if err != nil {
		return nil, fmt.Errorf("simnode: decoding an image: %w", err)
	}
	im := &Image{
		sequences: e.Sequences, transactions: e.Transactions, generation: e.Generation, roles: e.Roles,
		dsql: e.DSQL, version: e.Version, database: e.Database, engine: newEngine(e.DSQL, e.Version),
	}
	if im.rows, err = mvcc.NewImage(base, define.Computed); err != nil {
		return nil, fmt.Errorf("simnode: decoding an image: %w", err)
	}
	return im, nil
}
