//go:build long

package endings

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

// node is `keyward serve` with a certificate from files. Its PostgreSQL has TLS, and requires both a client certificate and a password.
type node struct {
	*life
	running bool
	data    []byte // a ciphertext

	root, intermediate *credential

	postgres                  *exec.Cmd // nil while it does not run
	postgresDir, postgresPort string
	postgresLog               *os.File
	owner                     syscall.Credential // of postgresDir
	faketime                  string             // the library that gives PostgreSQL the site's clock
}

func (n *node) things() []*thing {
	type ages = []time.Duration
	return []*thing{{
		kind: "database-certificate", ends: ages{3 * year}, probe: n.startNode, refusal: "the database's certificate or its CA has expired",
		named: "The database's certificate", advice: "Renew the certificate on the database server", renew: n.renewDatabase,
	}, {
		kind: "database-client-certificate", ends: ages{day, 6 * year}, probe: n.startNode, refusal: "the client certificate for the database has expired",
		named: "The client certificate for the database", advice: "Replace the sslcert and sslkey files", renew: n.certifyClient,
	}, {
		kind: "database-password", ends: ages{9 * year}, probe: n.startNode, refusal: "(?s)password authentication failed.*VALID UNTIL",
		named: "The database password", advice: "ALTER ROLE and VALID UNTIL", renew: n.extendPassword,
	}, {
		kind: "endpoint-authority", ends: ages{6 * year}, probe: n.decrypts(&n.data), refusal: "x509: certificate has expired",
		named: "A CA certificate in the endpoint's chain", advice: "Get a certificate from a renewed CA", renew: n.replaceIntermediate,
		cause: `The endpoint's CA certificate.* expired on .* renewed CA`,
	}, {
		kind: "endpoint-certificate", ends: ages{day, 3 * year}, probe: n.decrypts(&n.data), refusal: "x509: certificate has expired",
		named: "The endpoint's certificate", alert: "EndpointCertificateExpires", advice: "Replace the --tls-cert and --tls-key files", renew: n.certifyEndpoint,
		cause: `The endpoint's certificate expired on .* --tls-cert`,
	}}
}

// create takes over the directory of a server of package postgrestest, whose own servers cannot change their clock.
func (n *node) create() {
	library, _ := filepath.Glob("/usr/lib/*/faketime/libfaketime.so.1") // the pattern is valid
	if len(library) == 0 {
		n.t.Skip("libfaketime is not installed")
	}
	server := postgrestest.Start(n.t)
	server.Execute(n.t, "CREATE ROLE keyward LOGIN PASSWORD 'secret'")
	server.Execute(n.t, "CREATE DATABASE keyward OWNER keyward")
	server.Shutdown(n.t)
	n.faketime, n.postgresDir = library[0], filepath.Dir(server.Socket())
	_, n.postgresPort, _ = net.SplitHostPort(acmetest.FreeAddress(n.t)) // it has a port
	stat := must.Value(os.Stat(n.postgresDir))(n.t).Sys().(*syscall.Stat_t)
	n.owner = syscall.Credential{Uid: stat.Uid, Gid: stat.Gid, NoSetGroups: true}
	n.postgresLog = must.Value(os.Create(filepath.Join(n.dir, "postgres.log")))(n.t)
	logs.File(n.t, "PostgreSQL", n.postgresLog.Name())
	n.t.Cleanup(func() {
		n.stopPostgres()
		must.Do(n.t, n.postgresLog.Close())
	})

	n.root = n.newAuthority(nil, n.born.Add(never))
	root := filepath.Join(n.dir, "root.crt")
	n.writeCertificates(root, n.root.certificate)
	n.trust(root)
	n.env = []string{"AWS_CA_BUNDLE=" + root}
	n.writeCertificates(filepath.Join(n.postgresDir, "root.crt"), n.root.certificate)
	const access = "local all postgres trust\nhostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-ca\n"
	must.Do(n.t, os.WriteFile(filepath.Join(n.postgresDir, "data", "pg_hba.conf"), []byte(access), 0o600))
	n.certifyDatabase()
	n.certifyClient()
	n.replaceIntermediate()
	n.start()
	n.extendPassword()

	database := fmt.Sprintf("postgres://keyward:secret@127.0.0.1:%s/keyward?sslmode=verify-full&sslrootcert=%s&sslcert=%s.crt&sslkey=%[3]s.key",
		n.postgresPort, root, filepath.Join(n.dir, "client"))
	endpoint := filepath.Join(n.dir, "endpoint")
	n.i = keywardtest.Nodes(n.t, database, 1, keywardtest.Options{Args: []string{"--tls-cert", endpoint + ".crt", "--tls-key", endpoint + ".key"}})[0]
	n.running = true
	n.data = n.encrypt(n.createKey(kms.CreateKeyInput{}))
}

func (n *node) stop() {
	if n.running {
		n.i.Stop()
	}
	n.running = false
	n.stopPostgres()
}

// start starts only PostgreSQL.
func (n *node) start() {
	server := exec.Command("/usr/lib/postgresql/15/bin/postgres", "-D", "data", "-k", n.postgresDir, "-h", "127.0.0.1", "-p", n.postgresPort,
		"--fsync=off", "--dynamic_shared_memory_type=mmap", "--log_min_messages=log",
		"--ssl=on", "--ssl_cert_file=../server.crt", "--ssl_key_file=../server.key", "--ssl_ca_file=../root.crt")
	server.Dir, server.Stderr, server.SysProcAttr = n.postgresDir, n.postgresLog, &syscall.SysProcAttr{Credential: &n.owner}
	server.Env = append(os.Environ(),
		"LD_PRELOAD="+n.faketime, fmt.Sprintf("FAKETIME=%+d", n.ahead.Load()/int64(time.Second)), "FAKETIME_DONT_FAKE_MONOTONIC=1")
	must.Do(n.t, server.Start())
	n.postgres = server
	wait.Success(n.t, time.Minute, "PostgreSQL", func() error { return n.execute("SELECT 1") })
}

func (n *node) stopPostgres() {
	if server := n.postgres; server != nil {
		n.postgres = nil
		must.Do(n.t, server.Process.Signal(syscall.SIGINT), server.Wait())
	}
}

// execute runs a statement as the superuser.
func (n *node) execute(statement string) error {
	ctx := n.t.Context()
	conn, err := pgx.Connect(ctx, postgrestest.URL(n.postgresDir, "postgres")+"&port="+n.postgresPort)
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, statement)
	return errors.Join(err, conn.Close(ctx))
}

func (n *node) endpoints() []string { return []string{n.i.Endpoint} }

// startNode is the probe for new connections to the database. Without them, a node that starts serves no call.
func (n *node) startNode() error {
	if n.running {
		return nil
	}
	earlier := n.i.Log()
	n.i.Launch()
	if err := n.i.Ready(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimPrefix(n.i.Log(), earlier))
	}
	n.running = true
	return nil
}

func (n *node) certifyDatabase() {
	n.write(filepath.Join(n.postgresDir, "server"), n.newLeaf("database", n.root, n.end("database-certificate")))
	for _, name := range []string{"server.crt", "server.key", "root.crt"} {
		must.Do(n.t, os.Chown(filepath.Join(n.postgresDir, name), int(n.owner.Uid), int(n.owner.Gid)))
	}
}

func (n *node) renewDatabase() {
	n.certifyDatabase()
	must.Do(n.t, n.execute("SELECT pg_reload_conf()"))
}

func (n *node) certifyClient() {
	n.write(filepath.Join(n.dir, "client"), n.newLeaf("keyward", n.root, n.end("database-client-certificate")))
}

func (n *node) extendPassword() {
	must.Do(n.t, n.execute("ALTER ROLE keyward VALID UNTIL '"+n.end("database-password").Format(time.RFC3339)+"'"))
}

func (n *node) replaceIntermediate() {
	n.intermediate = n.newAuthority(n.root, n.end("endpoint-authority"))
	n.certifyEndpoint()
}

func (n *node) certifyEndpoint() {
	n.write(filepath.Join(n.dir, "endpoint"), n.newLeaf("endpoint", n.intermediate, n.end("endpoint-certificate")), n.intermediate)
}
