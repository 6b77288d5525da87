package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/driver"
)

// An IAM token of Amazon RDS is made for one endpoint and one user, and admits new
// connections for 15 minutes. So each connection gets a token of its own.
func Example_iamToken() {
	sim, stop := startSimulator()
	defer stop()
	// In a program, auth is github.com/aws/aws-sdk-go-v2/feature/rds/auth.
	const region, credentials = "eu-west-1", "an aws.CredentialsProvider"
	auth := struct {
		BuildAuthToken func(ctx context.Context, endpoint, region, user string, credentials any) (string, error)
	}{func(_ context.Context, endpoint, _, _ string, _ any) (string, error) {
		if !strings.Contains(sim.DSN(), endpoint) {
			return "", fmt.Errorf("%s is no endpoint of the cluster", endpoint)
		}
		return "token", nil
	}}

	cfg, err := driver.ParseConfig(sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) (err error) {
		endpoint := net.JoinHostPort(c.Host, fmt.Sprint(c.Port))
		c.Password, err = auth.BuildAuthToken(ctx, endpoint, region, c.User, credentials)
		return err
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()

	fmt.Println(db.Ping())
	// Output: <nil>
}
