package prometheus

import (
	"strings"

	prom "github.com/prometheus/client_golang/prometheus"

	"github.com/anywriter/anywriter/cluster"
)

// Source gives snapshots, as a *cluster.Cluster does. It must be safe for concurrent use.
type Source interface {
	Stats() cluster.Stats
}

// Collector is a prometheus.Collector for one cluster. It is safe for concurrent use.
type Collector struct {
	source Source
	descs  map[string]*prom.Desc // descs has the descriptions by name.
}

// NewCollector returns a collector whose metrics have the label cluster=name, so that
// several clusters can share a registry.
func NewCollector(source Source, name string) *Collector {
	c := &Collector{source: source, descs: map[string]*prom.Desc{}}
	// A node whose lag is known has every metric.
	for _, s := range samplesOf(cluster.Stats{Nodes: []cluster.NodeStats{{LagKnown: true}}}) {
		var labels []string
		for _, l := range s.labels {
			labels = append(labels, l.name)
		}
		c.descs[s.name] = prom.NewDesc("anywriter_"+s.name, s.help, labels, prom.Labels{"cluster": name})
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(out chan<- *prom.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(out chan<- prom.Metric) {
	for _, s := range samplesOf(c.source.Stats()) {
		m, err := s.metric(c.descs[s.name])
		if err != nil {
			m = prom.NewInvalidMetric(c.descs[s.name], err)
		}
		out <- m
	}
}

type label struct{ name, value string }

// sample is one series at one moment: a histogram if it has a latency, a counter if its
// name ends in _total, and otherwise a gauge.
type sample struct {
	name, help string
	labels     []label
	value      float64
	latency    *cluster.Latency
}

func (s sample) metric(desc *prom.Desc) (prom.Metric, error) {
	values := make([]string, len(s.labels))
	for i, l := range s.labels {
		values[i] = strings.ToValidUTF8(l.value, "?") // some come from servers
	}
	switch {
	case s.latency != nil:
		count, buckets := uint64(0), map[float64]uint64{}
		for i, n := range s.latency.Counts {
			if count += uint64(n); i < len(s.latency.Counts)-1 {
				buckets[s.latency.Bound(i).Seconds()] = count
			}
		}
		return prom.NewConstHistogram(desc, count, s.latency.Sum.Seconds(), buckets, values...)
	case strings.HasSuffix(s.name, "_total"):
		return prom.NewConstMetric(desc, prom.CounterValue, s.value, values...)
	default:
		return prom.NewConstMetric(desc, prom.GaugeValue, s.value, values...)
	}
}
