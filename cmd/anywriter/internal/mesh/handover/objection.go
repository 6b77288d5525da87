package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/schema"
)

// objection returns why a server can't succeed a writer that works, or nil.
func (d *database) objection(ctx context.Context, successor *mesh.Server) error {
	switch {
	case !slices.Contains(d.members, successor):
		return fmt.Errorf("no server subscribes to %s, so it hasn't joined the mesh", successor)
	case d.IsOvertaken(successor):
		return fmt.Errorf("%s is overtaken, and may keep older rows; run anywriter mesh accept, or rebuild it", successor)
	case len(d.StrayFeeds(successor)) < len(d.StrayFeeds(d.writer)):
		return fmt.Errorf("%s lacks a subscription of the writer, which reads the slot %s on a server that isn't listed", successor, d.StrayFeeds(d.writer)[0])
	}
	faults := append(d.schemaFaults(successor), d.linkFaults(successor)...)
	stranded, err := d.Stranded(ctx, d.writer, successor, d.schemas[d.writer.Name].Tables())
	for _, table := range stranded {
		faults = append(faults, mesh.DescribeStranded(table, d.writer, successor))
	}
	if err != nil || len(faults) == 0 {
		return err
	}
	const shown = 5 // a message that can still be read
	if len(faults) > shown {
		faults = append(faults[:shown], fmt.Sprintf("and %d more, which anywriter mesh check names", len(faults)-shown))
	}
	return errors.New(strings.Join(faults, "; "))
}

// schemaFaults returns the differences with which the programs would fail on a successor, or its rows wouldn't fit the others.
func (d *database) schemaFaults(successor *mesh.Server) (faults []string) {
	needed := []schema.Kind{schema.Table, schema.UniqueIndex, schema.Label}
	for _, difference := range schema.Compare(d.schemas[d.writer.Name], d.schemas[successor.Name]) {
		if difference.ChangesRows() || difference.IsMissing() && slices.Contains(needed, difference.Object().Kind) {
			faults = append(faults, successor.Name+" "+difference.Describe(d.writer.Name))
		}
	}
	for _, name := range d.sequences[d.writer.Name].Names() {
		if _, has := d.sequences[successor.Name][name]; !has {
			faults = append(faults, fmt.Sprintf("%s lacks the sequence %s, which %s has", successor, name, d.writer))
		}
	}
	return faults
}

// linkFaults describes the missing subscriptions and tables because of which a successor may lack changes, or a member
// would miss the successor's changes.
func (d *database) linkFaults(successor *mesh.Server) (faults []string) {
	tables := d.Replicated()
	check := func(reader, provider *mesh.Server) {
		if why := reader.WhyNotFollowing(provider); why != "" {
			faults = append(faults, why)
		} else if lacked := reader.Unsubscribed(provider, tables); len(lacked) > 0 {
			faults = append(faults, fmt.Sprintf("%s gets no changes of %s from %s", reader, strings.Join(lacked, ", "), provider))
		}
	}
	for _, s := range d.reserves(successor) {
		check(successor, s)
		check(s, successor)
		if s != d.writer {
			check(s, d.writer)
		}
	}
	return faults
}

// checkSpock fails if a server's confirmed position doesn't prove that it has the writer's commits, or if any
// member refuses to change its record.
func (d *database) checkSpock(successor *mesh.Server) error {
	if successor.Report.DiscardsFailed {
		return fmt.Errorf("%s may lack commits, because Spock discards a transaction that it can't apply there; "+
			"set spock.exception_behaviour = sub_disable on all servers, and run anywriter mesh check", successor)
	}
	if i := slices.IndexFunc(d.members, func(s *mesh.Server) bool { return s.Report.IsSpockReadOnly }); i >= 0 {
		return fmt.Errorf("spock.readonly is on for %s, so no writer can be recorded there; reset that setting", d.members[i])
	}
	return nil
}
