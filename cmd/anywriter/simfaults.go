package main

import (
	"context"
	"flag"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode"
)

// faultSlot is the time for one fault of --faults, which is in force for about half of it: long
// enough for a client to find a frozen node, short enough for a brief command to meet a fault.
const faultSlot = 2 * time.Second

// faultsFlag is --faults, whose list of kinds is optional.
type faultsFlag struct {
	names []string
	kinds []simnode.FaultKind // set by resolve
}

func everyKind() []simnode.FaultKind {
	return slices.Concat(simnode.AllFaults(), simnode.StorageFaults(), []simnode.FaultKind{simnode.FaultAddNode})
}

func kindNames() string {
	var names strings.Builder
	names.WriteString("all")
	for _, kind := range everyKind() {
		names.WriteString(", " + kind.String())
	}
	return names.String()
}

// define adds the flag. It returns args with "all" for a --faults that has no list.
func (f *faultsFlag) define(flags *flag.FlagSet, args []string) []string {
	usage := "play a fault every " + faultSlot.String() + ", of these comma-separated `kinds`: " + kindNames() + "\n" +
		"The kinds from kill-head to no-quorum concern the storage: no-quorum stops\n" +
		"three of the six storage nodes, and leaves the database nodes their majority."
	flags.Func("faults", usage, func(list string) error {
		f.names = append(f.names, strings.Split(list, ",")...)
		return nil
	})
	args = slices.Clone(args)
	for i, arg := range args {
		if (arg == "--faults" || arg == "-faults") && (i+1 == len(args) || strings.HasPrefix(args[i+1], "-")) {
			args[i] += "=all"
		}
	}
	return args
}

// resolve turns the names into kinds. "all" stands for those that the cluster can have.
func (f *faultsFlag) resolve(cfg simnode.Config, stderr io.Writer) error {
	impossible := func(kind simnode.FaultKind) bool {
		return cfg.Postgres != "" && slices.Contains(simnode.StorageFaults(), kind)
	}
	for _, name := range f.names {
		name, every := strings.TrimSpace(name), everyKind()
		switch i := slices.IndexFunc(every, func(kind simnode.FaultKind) bool { return kind.String() == name }); {
		case name == "all":
			f.kinds = append(f.kinds, slices.DeleteFunc(every, impossible)...)
		case i < 0:
			return badUsage(stderr, "unknown kind %q in --faults: want one of %s", name, kindNames())
		case impossible(every[i]):
			return badUsage(stderr, "--faults %s needs the simulated storage, not --postgres", name)
		default:
			f.kinds = append(f.kinds, every[i])
		}
	}
	return nil
}

// play plays rounds of faults until ctx ends. A round has each kind once, in an order and on nodes
// that the seed decides.
func (f *faultsFlag) play(ctx context.Context, sim *simnode.Sim, seed uint64) {
	random, nodes := rand.New(rand.NewPCG(seed, 0)), len(sim.Nodes())
	for len(f.kinds) > 0 && ctx.Err() == nil {
		var round []simnode.Fault
		for slot, i := range random.Perm(len(f.kinds)) {
			fault := simnode.Plan(faultSlot, nodes, random.Uint64(), f.kinds[i])[0]
			begin := time.Duration(slot) * faultSlot
			fault.From, fault.Until = begin+fault.From, begin+fault.Until
			round = append(round, fault)
		}
		next := time.After(time.Duration(len(round)) * faultSlot)
		schedule, err := simnode.NewSchedule(sim, round)
		if err != nil {
			return // resolve has refused the kinds that can't be played
		}
		schedule.Play(ctx)
		select {
		case <-ctx.Done():
		case <-next:
		}
	}
}
