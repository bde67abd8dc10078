package s3test

import (
	"fmt"
	"testing"
	"time"

	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

const readPolicy = `{"Version": "2012-10-17", "Statement": [{
	"Effect": "Allow",
	"Action": ["s3:ListBucket", "s3:ListBucketVersions", "s3:GetObject", "s3:GetObjectVersion"],
	"Resource": ["arn:aws:s3:::backups", "arn:aws:s3:::backups/*"]
}]}`

// MinIO is a Server that enforces IAM policies, which SeaweedFS does only in part.
type MinIO struct{ *Server }

// StartMinIOIn is like StartIn.
func StartMinIOIn(t testing.TB, netns string) MinIO {
	t.Helper()
	address := acmetest.FreeAddress(t)
	m := MinIO{newServer(t, netns, address, address, "minio", "mc")}

	server := m.command("minio", "server", "data", "--address", address)
	server.Env = append(server.Env, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on",
		"MINIO_ROOT_USER=writer", "MINIO_ROOT_PASSWORD=example-secret-writer")
	server.Stderr = logs.Capture(t, "MinIO")
	must.Do(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the test's context has killed it

	wait.Success(t, 3*time.Minute, "MinIO to create the bucket", m.createBucket)
	m.AddUser("reader", readPolicy)
	return m
}

// AddUser returns the configuration file of a new user with a policy.
func (m MinIO) AddUser(name, policy string) string {
	m.t.Helper()

	// The admin API becomes available shortly after S3.
	wait.Success(m.t, time.Minute, "MinIO to add a user", func() error {
		return m.admin("user", "add", "server", name, "example-secret-"+name)
	})
	must.Do(m.t, m.admin("policy", "create", "server", name, m.write(name+".json", policy)))
	must.Do(m.t, m.admin("policy", "attach", "server", name, "--user", name))
	return m.writeConfig(name)
}

func (m MinIO) admin(args ...string) error {
	client := m.command(append([]string{"mc", "admin"}, args...)...)
	client.Env = append(client.Env, "MC_HOST_server=http://writer:example-secret-writer@"+m.address)

	if out, err := client.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
