package prometheus_test

import (
	"database/sql"
	"log"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	anyprom "github.com/anywriter/anywriter/cluster/metrics/prometheus"
	"github.com/anywriter/anywriter/driver"
)

func ExampleNewCollector() {
	db, err := sql.Open("anywriter", "postgres://app@n1,n2,n3/bank")
	if err != nil {
		log.Fatal(err)
	}
	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	prometheus.MustRegister(anyprom.NewCollector(c, "bank"))
	http.Handle("/metrics", promhttp.Handler())
}
