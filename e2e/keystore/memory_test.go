//go:build long

package keystore

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// kmsuserOn logs in as kmsuser on one HSM of the example cluster. It uses the HSM protocol directly, because cloudhsm-cli cannot
// import secret keys in clear.
func kmsuserOn(t *testing.T, i *keywardtest.Installation, password string) *hsmproto.Conn {
	t.Helper()
	address := net.JoinHostPort(aws.ToString(exampletest.Cluster(t, i).Hsms[0].EniIp), "2223")
	// Certificates are tested elsewhere.
	raw, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13})
	if err != nil {
		t.Fatal(err)
	}
	conn := hsmproto.NewConn(raw)
	t.Cleanup(conn.Close)
	client := make([]byte, 32)
	_, _ = rand.Read(client) // never fails
	err = conn.Call(t.Context(), hsmproto.OpLogin, hsmproto.LoginRequest{
		User: "kmsuser", Role: hsmproto.RoleCryptoUser, Password: []byte(password), Client: client,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// TestMaterialStaysInTheHSMs replaces the material of a KMS key with known bytes, uses the key, and searches the memory of the
// API process and all files for them. The HSMs' memory must contain them, which shows that the search works.
func TestMaterialStaysInTheHSMs(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("reading another process's memory needs root: keyward's processes are not dumpable")
	}
	i := keywardtest.Start(t, keywardtest.Options{})
	owner := exampletest.NewOwner(t, i)
	key := *exampletest.CreateKey(t, i)
	takeKmsuser(t, i, owner, "tempPassword1")

	conn := kmsuserOn(t, i, "tempPassword1")
	label := keyARN(t, i, key)
	var found hsmproto.FindKeysReply
	call(t, conn, hsmproto.OpFindKeys, hsmproto.FindKeysRequest{Label: &label}, &found)
	if found.Total != 1 {
		t.Fatalf("%d keys carry the KMS key's ARN", found.Total)
	}
	generated := found.Keys[0]
	material := make([]byte, 32)
	_, _ = rand.Read(material)
	call(t, conn, hsmproto.OpDeleteKey, hsmproto.DeleteKeyRequest{Reference: generated.Reference}, nil)
	call(t, conn, hsmproto.OpImportKey, hsmproto.ImportKeyRequest{
		Class: hsmproto.ClassSecret, Type: hsmproto.TypeAES, Material: material,
		Key: hsmproto.NewKey{Label: label, ID: generated.ID, Set: map[string]bool{"encrypt": true, "decrypt": true, "extractable": false}},
	}, nil)
	call(t, conn, hsmproto.OpLogout, hsmproto.Empty{}, nil)
	conn.Close()

	owner.Update("tempPassword1")
	owner.Connect(types.ConnectionStateTypeConnected, "")
	client := i.KMS()
	for range 200 {
		if err := apitest.RoundTrip(t.Context(), client, key, []byte("uses the imported material")); err != nil {
			t.Fatal(err)
		}
	}

	credentials, err := i.Config().Credentials.Retrieve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !inMemory(t, i.PID(), []byte(credentials.AccessKeyID)) {
		t.Error("the search does not find the access key ID in the API process, which must contain it")
	}
	if inMemory(t, i.PID(), material) {
		t.Error("the API process holds the material of a key-store key")
	}
	for _, h := range i.HSMs() {
		if !inMemory(t, h.PID, material) {
			t.Errorf("the search does not find the material in %s, which must contain it", h.ID)
		}
	}
	if files := keywardtest.InFiles(t, filepath.Dir(i.Data), material); files != nil {
		t.Errorf("files with the unencrypted material: %v", files)
	}
}

func call(t *testing.T, conn *hsmproto.Conn, op hsmproto.Op, in, out any) {
	t.Helper()
	if err := conn.Call(t.Context(), op, in, out); err != nil {
		t.Fatalf("operation %#x: %v", op, err)
	}
}

// inMemory reports whether the memory of a process contains needle. Unlike a heap dump, it also covers stacks and mappings. It
// needs root, because keyward's processes are not dumpable.
func inMemory(t testing.TB, pid int, needle []byte) bool {
	t.Helper()
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		t.Fatal(err)
	}
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mem.Close() }()
	searched := 0
	for line := range strings.Lines(string(maps)) {
		var from, to uint64
		var access string
		if _, err := fmt.Sscanf(line, "%x-%x %s", &from, &to, &access); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if access[0] != 'r' || to > math.MaxInt64 { // the kernel's own page at the top
			continue
		}
		found, n := inRange(mem, int64(from), int64(to), needle)
		searched += n
		if found {
			return true
		}
	}
	if searched < 1<<20 {
		t.Fatalf("only %d bytes of process %d could be read", searched, pid)
	}
	return false
}

// inRange searches one mapping, in overlapping pieces. It also returns the number of bytes that it could read, because some
// mappings are unreadable.
func inRange(mem *os.File, from, to int64, needle []byte) (found bool, searched int) {
	const piece = 1 << 20
	buf := make([]byte, piece+len(needle))
	for at := from; at < to; at += piece {
		n, _ := mem.ReadAt(buf[:min(int64(len(buf)), to-at)], at)
		searched += n
		if bytes.Contains(buf[:n], needle) {
			return true, searched
		}
	}
	return false, searched
}
