package faultsql

import (
	"context"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/server/adminsql"
)

// linkFunctions returns the faults between two groups of places. A group is a node's number, an
// array of them, or a text.
func (s *schema) linkFunctions() (all []adminsql.Function) {
	type inject func(a, b address.Group) (func(), error)
	groups := []string{"bigint", "bigint[]", "text"}
	plan := func(read func(*adminsql.Args) inject) func(*adminsql.Args) adminsql.Action {
		return func(args *adminsql.Args) adminsql.Action {
			a, set, when := s.parseGroup(args, "a"), read(args), adminsql.AtOnce
			b := address.Complement(a, s.nodeNumbers())
			if args.Has("b") {
				b = s.parseGroup(args, "b")
			}
			if both := address.Union(a, b); both.Contains(address.OfClients()) && both.Contains(address.OfNode(args.Caller)) {
				when = adminsql.AfterAnswer
			}
			return voidAction(when, func(context.Context) error { return dropUndo(set(a, b)) })
		}
	}
	add := func(name string, params []string, read func(*adminsql.Args) inject) {
		for _, a := range groups {
			if params == nil {
				all = append(all, adminsql.Function{Name: name, Params: []string{"a " + a}, Plan: plan(read)})
			}
			for _, b := range groups {
				all = append(all, adminsql.Function{Name: name, Params: append([]string{"a " + a, "b " + b}, params...), Plan: plan(read)})
			}
		}
	}
	add("partition", nil, func(*adminsql.Args) inject {
		return func(a, b address.Group) (func(), error) { return s.Network.Partition(a, b), nil }
	})
	add("partition_one_way", nil, func(*adminsql.Args) inject {
		return func(a, b address.Group) (func(), error) { return s.Network.PartitionOneWay(a, b), nil }
	})
	add("set_latency", []string{"latency interval", "jitter interval = '0'"}, func(args *adminsql.Args) inject {
		latency, jitter := args.Duration("latency"), args.Duration("jitter")
		return func(a, b address.Group) (func(), error) { return s.Network.SetLatency(a, b, latency, jitter) }
	})
	add("set_loss", []string{"share float8"}, func(args *adminsql.Args) inject {
		share := args.Float("share")
		if share < 0 || share > 1 {
			args.Refuse("share must be between 0 and 1, got %v", share)
		}
		return func(a, b address.Group) (func(), error) { return s.Network.SetLoss(a, b, share) }
	})
	return all
}

// parseGroup reads a group such as 2, [1,2], '{1,2}' or 'clients, storage 3'.
func (s *schema) parseGroup(a *adminsql.Args, param string) address.Group {
	var group []address.Group
	for place := range strings.SplitSeq(strings.Trim(strings.ToLower(a.Text(param)), "[]{} "), ",") {
		place = strings.Join(strings.Fields(strings.Trim(place, `" `)), " ")
		word := strings.TrimRight(place, "0123456789")
		number, err := strconv.Atoi(place[len(word):])
		switch word = strings.TrimSpace(word); {
		case place == "clients":
			group = append(group, address.Clients())
		case place == "storage":
			group = append(group, address.Storage())
		case err == nil && (word == "" || word == "node"):
			s.findNode(a, number)
			group = append(group, address.Node(number))
		case err == nil && (word == "storage" || word == "storage node") && number >= 1 && number <= address.StorageNodes:
			group = append(group, address.StorageNode(number))
		case err == nil && word == "head" && address.Head(number).Addrs != nil:
			group = append(group, address.Head(number))
		default:
			a.Refuse(`there is no place "%s": want the number of a node, clients, storage, storage 1 to 6, or head 1 to 3`, place)
		}
	}
	return address.Union(group...)
}
