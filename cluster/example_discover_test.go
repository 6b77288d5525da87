package cluster_test

import (
	"context"
	"log"

	"github.com/anywriter/anywriter/cluster"
)

func ExampleConfig_discover() {
	cfg, err := cluster.ParseConfig("postgres://app@db.example.com/bank?discover=func&balancer=zone&zone=east")
	if err != nil {
		log.Fatal(err)
	}
	cfg.Discover = func(ctx context.Context) ([]cluster.DiscoveredNode, error) {
		return []cluster.DiscoveredNode{
			{Addr: "10.0.1.7:5432", Zone: "east"},
			{Addr: "10.0.2.7:5432", Zone: "west"},
		}, nil
	}
	c, err := cluster.Open(context.Background(), cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
}
