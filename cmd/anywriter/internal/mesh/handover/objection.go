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
func (d *database) objection(successor *mesh.Server) error {
	switch {
	case !slices.Contains(d.members, successor):
		return fmt.Errorf("no server subscribes to %s, so it hasn't joined the mesh", successor)
	case d.IsOvertaken(successor):
		return fmt.Errorf("%s is overtaken, and may keep older rows; run anywriter mesh accept, or rebuild it", successor)
	case len(d.StrayFeeds(successor)) < len(d.StrayFeeds(d.writer)):
		return fmt.Errorf("%s lacks a subscription of the writer, which reads the slot %s on a server that isn't listed", successor, d.StrayFeeds(d.writer)[0])
	}
	if faults := append(d.schemaFaults(successor), d.linkFaults(successor)...); len(faults) > 0 {
		const shown = 5 // anywriter mesh check names them all
		if len(faults) > shown {
			faults = append(faults[:shown], fmt.Sprintf("and %d more", len(faults)-shown))
		}
		return errors.New(strings.Join(faults, "; ") + `; see "Migrating a schema" in docs/guides/one-writer.md`)
	}
	return nil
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

// linkFaults returns the changes that a successor may lack, and those of its own that a member would miss.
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

// spockSQL returns why a server under Spock must not get the writes, or "".
const spockSQL = `select case when current_setting('spock.exception_behaviour', true) <> 'sub_disable'
	then 'may have discarded transactions, because spock.exception_behaviour isn''t sub_disable; set that on all servers, and run anywriter mesh check'
	when current_setting('spock.readonly', true) <> 'off' then 'refuses all writes; turn spock.readonly off' else '' end`

// checkSpock fails if a server's confirmed position doesn't prove that it has the writer's commits.
func checkSpock(ctx context.Context, s *mesh.Server) error {
	if s.Links.Extension != "spock" {
		return nil
	}
	why, err := mesh.Value[string](ctx, s, spockSQL)
	if why != "" {
		return errors.New(s.Name + " " + why)
	}
	return err
}
