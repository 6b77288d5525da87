package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/check"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

const meshAcceptUsage = `usage: anywriter mesh accept [flags] [DSN]

Lets the overtaken reserves of a mesh get the writes again. Such a server was down
or behind when the writes moved, or has lost its subscription to the writer, so it
may keep older rows. The command compares each with the writer, as mesh check does,
and refuses one that differs. List all servers.
` + targetUsage

// runMeshAccept lets the overtaken servers be elected again, as far as they equal the writer.
func runMeshAccept(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	c, _, err := parseComparison(ctx, newFlagSet("mesh accept", meshAcceptUsage), args, stderr)
	if err != nil {
		return err
	}
	m := c.Mesh
	defer m.Close()
	if err := checkAcceptable(ctx, m); err != nil {
		return withGrants(fmt.Errorf("nothing was changed: %w", err), stderr)
	}
	c.Writer, c.Progress = m.LastWriter(), progressTo(stdout)
	var refusals []error
	for _, s := range m.Others(c.Writer) {
		if m.IsOvertaken(s) {
			refusals = append(refusals, acceptIfEqual(ctx, c, s, stdout, stderr))
		} else {
			printLine(stdout, "%s: wasn't overtaken; %s", s.Name, s.Report.Describe())
		}
	}
	return errors.Join(refusals...)
}

func checkAcceptable(ctx context.Context, m *mesh.Mesh) error {
	if len(m.Servers) < 2 {
		return errors.New("mesh accept compares a reserve with the writer, so list all servers of the mesh")
	}
	var grants mesh.Grants
	for _, s := range m.Servers {
		if s.Report.Access == meshrecord.Absent && m.IsMember(s) {
			return fmt.Errorf("%s lacks the table %s; use the database of mesh install", s.Name, meshrecord.Table)
		}
		table := []string{meshrecord.Table}
		if err := grants.Need(ctx, s, mesh.OnRelations("SELECT", table), mesh.OnRelations("UPDATE", table)); err != nil {
			return err
		}
	}
	if err := grants.Err(); err != nil {
		return err
	}
	if m.LastWriter() == nil {
		return errors.New("no listed server is the writer; list all servers of the mesh, and look at anywriter status")
	}
	return m.CheckLinked()
}

func acceptIfEqual(ctx context.Context, c check.Config, reserve *mesh.Server, stdout, stderr io.Writer) error {
	c.Reserves = []*mesh.Server{reserve}
	move := c.Mesh.LatestMove()
	report, err := compareMesh(ctx, c, stderr)
	if err != nil {
		return err
	}
	if printComparison(stdout, report); !report.Equal {
		return fmt.Errorf("%s differs from the writer, or couldn't be compared, so it stays overtaken; rebuild it if it differs", reserve.Name)
	}
	err = reserve.UpdateRecord(ctx, func(r *meshrecord.Record) error {
		if r.Move.To > move.To {
			return errors.New("the writes have moved during the comparison; run the command again")
		}
		r.Overtaken, r.Behind, r.Deserted, r.Move = false, false, false, move
		return nil
	})
	if err == nil {
		printLine(stdout, "%s: accepted; %s", reserve.Name, reserve.Report.Describe())
	}
	return err
}
