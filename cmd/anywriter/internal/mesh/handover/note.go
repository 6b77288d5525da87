package handover

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

const (
	// noteVersion is the format of a note. A change that an older command must not ignore raises it.
	noteVersion = 1
	notePrefix  = "unfinished mesh handover: "
)

// note is what a server keeps about its own part while a handover is unfinished. It is stored as the comment of
// meshrecord.Table, which outlasts a restart and which no subscription carries. The zero value stands for none.
type note struct {
	Version     int  `json:"version"`
	IsOldWriter bool `json:"old_writer,omitempty"`
	IsSuccessor bool `json:"successor,omitempty"`
	// WasWritable is set if the server was writable before the handover.
	WasWritable bool `json:"was_writable,omitempty"`
	// Lost is Config.Lost, and Remains has the server's subscriptions and slots for the lost server. After a killed run
	// has dropped some of them, a second run couldn't otherwise tell the rest from those of an outside server.
	Lost    string  `json:"lost,omitempty"`
	Remains remains `json:"remains,omitzero"`
}

func (d *database) readNotes(ctx context.Context) error {
	for _, s := range d.members {
		comment, err := mesh.Value[string](ctx, s, "select coalesce(max(obj_description(oid, 'pg_class')), '') from pg_class where oid::regclass::text = $1", meshrecord.Table)
		if err != nil {
			return err
		}
		var n note
		text, isNote := strings.CutPrefix(comment, notePrefix)
		if !isNote {
			continue
		}
		if err := json.Unmarshal([]byte(text), &n); err != nil || n.Version != noteVersion {
			return fmt.Errorf("the comment of %s on %s describes an unfinished handover that this command can't read; upgrade the command, or remove the comment",
				meshrecord.Table, s.Name)
		}
		d.notes[s.Name] = n
	}
	return nil
}

// memberWithNote returns the name of a member whose note matches, or "".
func (op *operation) memberWithNote(match func(note) bool) string {
	for _, d := range op.databases {
		for _, s := range d.members {
			if match(d.notes[s.Name]) {
				return s.Name
			}
		}
	}
	return ""
}

// writeNotes stores a note on each member, as the first change of a handover. remainsOf may be nil.
func (op *operation) writeNotes(ctx context.Context, remainsOf map[*mesh.Server]remains) error {
	return op.inEachDatabase(func(d *database) error {
		for _, s := range d.members {
			text, _ := json.Marshal(note{ // a note has only texts and numbers
				Version: noteVersion, IsOldWriter: s.Name == op.from, IsSuccessor: s.Name == op.to, WasWritable: op.wasWritable[s.Name],
				Lost: op.Lost, Remains: remainsOf[s],
			})
			if err := s.Change(ctx, "comment on table "+meshrecord.Table+" is "+mesh.Literal(notePrefix+string(text))); err != nil {
				return err
			}
		}
		return nil
	})
}

// clearNotes removes the notes, as the last change of a handover. The successor's note goes last. Otherwise a second run
// after a kill would begin a new handover.
func (op *operation) clearNotes(ctx context.Context) error {
	var servers, successors []*mesh.Server
	for _, d := range op.databases {
		for _, s := range d.members {
			if s.Name == op.to {
				successors = append(successors, s)
			} else {
				servers = append(servers, s)
			}
		}
	}
	for _, s := range append(servers, successors...) {
		if err := s.Change(ctx, "comment on table "+meshrecord.Table+" is null"); err != nil {
			return err
		}
	}
	return nil
}
