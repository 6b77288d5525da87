package doctor

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"net"
	"syscall"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/errno"
)

// explain returns what an error means, if its type tells.
func explain(err error) (f Finding, known bool) {
	var said interface{ SQLState() string } // the driver may know what an engine's own code means
	var name *net.DNSError
	switch {
	case errors.As(err, new(*cluster.IdentityError)):
		f = problem("The nodes identify themselves as different clusters. The driver can't tell whether a write on one appears on the other.",
			"Find out what each server is before you change the list. If they replicate to each other, set engine=mesh, "+
				"or engine=synchronous if each commit is decided for the whole cluster. If they are nodes of Citus or multimaster, name the database that has the extension. Only a server of another system doesn't belong in the list.")
	case errors.As(err, new(*cluster.FenceError)):
		f = problem("The commit fence can't be used here.",
			`For a missing table run "anywriter fence install". Otherwise do what the error says, or choose another commit_fence.`)
	case errors.As(err, &said):
		f = explainCode(said.SQLState())
	case errors.As(err, &name) && name.IsNotFound:
		f = problem("The host name doesn't exist.", "Check its spelling, and whether it is known only inside another network.")
	case name != nil:
		f = problem("The host name can't be looked up.", "Check this machine's DNS servers, or use the node's IP address.")
	case errors.As(err, new(x509.HostnameError)):
		f = problem("The server's certificate is for another name.", "Connect by a name that the certificate has, or issue one for this name.")
	case errors.As(err, new(x509.CertificateInvalidError)):
		f = problem("The server's certificate has expired or isn't valid.", "Renew it, and check this machine's clock.")
	case errors.As(err, new(x509.UnknownAuthorityError)), errors.As(err, new(*tls.CertificateVerificationError)):
		f = problem("The server's certificate isn't trusted.", "Set sslrootcert to the certificate of the authority that signed it.")
	case errno.Is(err, syscall.ECONNREFUSED):
		f = problem("Nothing listens at this address.", "Start the server, or check the port and the server's listen_addresses.")
	case errno.Is(err, syscall.EHOSTUNREACH), errno.Is(err, syscall.ENETUNREACH):
		f = problem("There is no route to this address.", "Check the address, the VPN and whether the host is running.")
	case errors.Is(err, fs.ErrNotExist):
		f = problem("The Unix socket doesn't exist.", "Start the server, or set host to its unix_socket_directories and check the port.")
	case errno.Is(err, fs.ErrPermission):
		f = problem("This machine doesn't allow the connection.", "Check the permissions of the Unix socket, or the local firewall.")
	default:
		return f, false
	}
	return f, true
}

// explainCode returns what an SQLSTATE means at a login or a probe.
func explainCode(code string) Finding {
	switch code {
	case "28P01":
		return problem("The password is wrong or missing, or the user doesn't exist.",
			"Check both. The password comes from the data source name (percent-encoded in a URL), PGPASSWORD or ~/.pgpass.")
	case "28000":
		return problem("The server doesn't let this user log in.",
			"Check that the role exists and has LOGIN, and that pg_hba.conf allows this host, database and sslmode.")
	case "3D000":
		return problem("The database doesn't exist.", "Correct its name, or create it. If none is named, the user's name is taken.")
	case "42501":
		return problem("The user lacks a privilege.", "Grant what the error names, usually CONNECT on the database.")
	case "53300":
		return problem("The server has no free connection.",
			"Lower the programs' max_conns_per_node, or raise max_connections or the CONNECTION LIMIT of the role or database.")
	case "55000":
		return problem("The database accepts no connections.", "Use another database, or set its ALLOW_CONNECTIONS.")
	case "57P01", "57P02", "57P03":
		return problem("The server is starting, recovering, shutting down or cut off from its cluster.",
			"Try again shortly. If it lasts, read the server's log; a standby needs hot_standby=on.")
	case "42704", "22023", "55P02":
		return problem("The server refuses a run-time parameter.", "Correct or remove it in the data source name or PGOPTIONS.")
	case "08P01":
		return problem("A pooler or proxy refuses the login, or can't reach its server.",
			"Check user, password and database. For PgBouncer see auth_file, [databases] and ignore_startup_parameters.")
	default:
		return problem("The server answers with the error "+code+".", "Read the server's log.")
	}
}

// explainReason explains a node that speaks the protocol and whose error tells nothing.
func explainReason(n cluster.NodeStats) Finding {
	switch {
	case n.Reason == health.ReasonNoServer, n.Reason == health.ReasonBusy:
		return problem("It is alive, but has no free server session.",
			"If it is a pooler, check that it isn't paused, that its server runs and that its pool is large enough.")
	case status.Silent(n):
		return problem("It begins the login, but doesn't answer in time.",
			"Check its load and, for a pooler, its server. Raise dial_timeout or connect_timeout if it is far away, and try a longer --timeout.")
	default:
		return problem("It speaks PostgreSQL's protocol, but the session fails.",
			"Read the server's log. Check the TLS settings (sslcert, sslkey, sslnegotiation), the authentication method and any proxy in between.")
	}
}
