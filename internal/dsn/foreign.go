package dsn

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode"

	"github.com/jackc/pgx/v5"
)

// This file has the keys of other tools. Those with a certain meaning are translated;
// for the others the error names the driver's own key.

// translate translates a pair with a key of another tool. If the key has no effect
// here, the result has no key. Pairs with the driver's own keys, pgx's or unknown ones
// are returned unchanged.
func translate(p pair) (pair, error) {
	as := func(key string) (pair, error) { return pair{key: key, value: p.value}, nil }
	nothing := pair{}
	switch p.key {
	case "schema": // Prisma, which quotes it
		return pair{key: "search_path", value: quoteSchema(p.value)}, nil
	case "currentSchema", "schema_search_path": // JDBC, Rails
		return as("search_path")
	case "ApplicationName": // JDBC
		return as("application_name")
	case "connectTimeout", "loginTimeout": // JDBC, in seconds
		return as("connect_timeout")
	case "ssl":
		switch p.value {
		case "true": // JDBC, and so libpq
			return pair{key: "sslmode", value: "require"}, nil
		case "disable", "allow", "prefer", "require", "verify-ca", "verify-full": // asyncpg
			return as("sslmode")
		}
		return nothing, fmt.Errorf("dsn: the value of ssl isn't true or one of sslmode; use sslmode (disable, allow, prefer, require, verify-ca, verify-full)")
	case "client_encoding":
		if p.value == "auto" { // libpq asks the locale, a program in Go has UTF-8
			return pair{key: p.key, value: "UTF8"}, nil
		}
	case "encoding", "charset": // Rails, PHP
		if name := utf8Encoding(p.value); name != "" {
			return pair{key: "client_encoding", value: name}, nil
		}
	case "pgbouncer", "binary_parameters": // Prisma, lib/pq: ways around a pooler that we find ourselves
		return nothing, nil
	case "supa", "workaround": // Supabase: they only put "-pooler." into the URL, which Vercel's client looks for
		return nothing, nil
	case "replication":
		switch strings.ToLower(p.value) {
		case "false", "off", "no", "0":
			return nothing, nil
		}
		return nothing, errors.New("dsn: the key replication can't be used: connections for replication take no prepared statements, which the driver needs")
	case "gssencmode": // libpq
		if p.value == "disable" || p.value == "prefer" {
			return nothing, nil
		}
	case "sslcompression": // libpq
		if p.value == "0" {
			return nothing, nil
		}
	}
	if strings.HasPrefix(p.key, "x-") { // golang-migrate takes its own keys away in the same way
		return nothing, nil
	}
	return p, nil
}

// quoteSchema quotes the name of a schema if the server would otherwise change it.
func quoteSchema(name string) string {
	if strings.ToLower(name) == name && !strings.ContainsAny(name, " \",") {
		return name
	}
	return pgx.Identifier{name}.Sanitize()
}

// plainWord returns a key in lower case and without separators, in which tools differ.
func plainWord(key string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("_- .", r) {
			return -1
		}
		return unicode.ToLower(r)
	}, key)
}

// meanings maps keys of other tools, as plainWord returns them, to the driver's, pgx's
// or the server's.
var meanings = sync.OnceValue(func() map[string]string {
	out := make(map[string]string)
	for meant, words := range map[string]string{
		"user":                    "username uid userid usr login role_name",
		"password":                "passwd pwd pass pw secret token authtoken",
		"host":                    "server hostname address addr datasource servername hosts",
		"dbname":                  "db name catalog initialcatalog databasename",
		"sslmode":                 "ssl tls usessl requiressl sslaccept trustservercertificate secure",
		"sslrootcert":             "sslca rootcert rootcertificate sslrootcertificate cacert tlsca",
		"sslcert":                 "sslcertificate clientcert tlscert sslidentity",
		"sslkey":                  "clientkey tlskey",
		"connect_timeout":         "connecttimeout connectiontimeout logintimeout dialtimeout timeout",
		"acquire_timeout":         "pooltimeout checkouttimeout maxwait acquiretimeoutmillis",
		"statement_timeout":       "sockettimeout commandtimeout querytimeout readtimeout writetimeout",
		"max_conns_per_node":      "maxconns poolmaxconns pool poolsize maxpoolsize maximumpoolsize connectionlimit maxopenconns maxconnections maxopenconnections",
		"min_idle":                "minconns poolminconns poolminidleconns minpoolsize minimumpoolsize minimumidle minidleconns maxidleconns",
		"probe_interval":          "poolhealthcheckperiod poolpingtimeout healthcheckperiod",
		"application_name":        "applicationname appname programname fallbackapplicationname",
		"search_path":             "schema currentschema schemasearchpath schemas",
		"client_encoding":         "charset encoding characterencoding",
		"timezone":                "tz loc",
		"balancer":                "loadbalancehosts loadbalance loadbalancing",
		"discover_interval":       "ybserversrefreshinterval",
		"zones":                   "topologykeys",
		"read_from":               "targetservertype readonly readpreference",
		"default_query_exec_mode": "prefersimpleprotocol preferquerymode preparethreshold preparedstatements statementcachemode",

		"statement_cache_capacity": "statementcachesize preparedstatementcachequeries preparedstatementcachesize",
	} {
		for word := range strings.FieldsSeq(words) {
			out[plainWord(word)] = meant
		}
	}
	return out
})

// withoutCounterpart maps keys without a counterpart, as plainWord returns them, to the
// tool that they belong to.
var withoutCounterpart = sync.OnceValue(func() map[string]string {
	out := make(map[string]string)
	for tool, words := range map[string]string{
		"libpq": "oauthissuer oauthclientid oauthclientsecret oauthscope scramclientkey scramserverkey sslkeylogfile",
		"JDBC": "tcpkeepalive rewritebatchedinserts stringtype sslfactory sslfactoryarg sslhostnameverifier socketfactory " +
			"defaultrowfetchsize loglevel loggerlevel loggerfile binarytransfer binarytransferenable binarytransferdisable autosave " +
			"hostrecheckseconds sendbuffersize receivebuffersize assumeminserverversion cancelsignaltimeout escapesyntaxcallmode " +
			"unknownlength allowencodingchanges disablecolumnsanitiser jaasapplicationname kerberosservername " +
			"databasemetadatacachefields logunclosedconnections quotereturningidentifiers",
		"lib/pq": "disablepreparedbinaryresult sslinline",
		"Npgsql": "pooling includeerrordetail includeerrordetails persistsecurityinfo connectionlifetime connectionidlelifetime " +
			"connectionpruninginterval keepalive internalcommandtimeout enlist noresetonclose multiplexing maxautoprepare " +
			"autoprepareminusages logparameters checkcertificaterevocation integratedsecurity arraynullabilitymode " +
			"loadtablecomposites servercompatibilitymode cancellationtimeout writebuffersize readbuffersize",
		"node-postgres": "uselibpqcompat idletimeoutmillis allowexitonidle",
		"SQLAlchemy":    "asyncfallback poolrecycle poolpreping maxoverflow pooluselifo isolationlevel",
		"Django":        "connmaxage connhealthchecks atomicrequests disableserversidecursors",
		"Rails":         "adapter reapingfrequency minmessages insertreturning advisorylocks variables",
		"MySQL":         "parsetime multistatements allownativepasswords collation interpolateparams autoreconnect",
		"ODBC":          "driver dsn fetch useserversideprepare boolsaschar bytearrayaslongvarbinary",
	} {
		for word := range strings.FieldsSeq(words) {
			out[word] = tool
		}
	}
	return out
})
