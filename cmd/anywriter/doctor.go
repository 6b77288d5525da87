package main

import (
	"context"
	"flag"
	"io"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/doctor"
)

// runDoctor prints a diagnosis, and fails if that has a problem.
func runDoctor(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	t, err := parseTarget(flag.NewFlagSet("doctor", flag.ContinueOnError), args, stderr)
	if err != nil {
		return err
	}
	var diagnosis doctor.Diagnosis
	if config, err := cluster.ParseConfig(t.dsns...); err != nil {
		diagnosis = doctor.BadName(err)
	} else {
		diagnosis = doctor.Examine(ctx, config, t.timeout)
	}
	if ctx.Err() != nil {
		return errInterrupted
	}
	if _, err := io.WriteString(stdout, diagnosis.String()); err != nil {
		return err
	}
	if diagnosis.Count(doctor.Problem) > 0 {
		return errVerdict
	}
	return nil
}
