// Package prometheus exports a cluster's statistics as Prometheus metrics. Import it as anyprom,
// and register the result of [NewCollector] for a pool or for the cluster behind a database:
//
//	c, err := driver.FromDB(db)
//	if err != nil {
//		log.Fatal(err)
//	}
//	prometheus.MustRegister(anyprom.NewCollector(c, "bank"))
//	http.Handle("/metrics", promhttp.Handler())
//
// The collector takes one snapshot of [cluster.Stats] for each scrape. It adds nothing to the cost
// of a statement and never queries a server. The [monitoring guide] lists the metrics, and
// alerts.yml in this folder has alerting rules for them.
//
// The package is a module of its own, so that the driver doesn't depend on the Prometheus client.
//
// [monitoring guide]: https://github.com/anywriter/anywriter/blob/main/docs/guides/monitoring.md
package prometheus
