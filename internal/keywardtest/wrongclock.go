package keywardtest

import (
	"bytes"
	"context"
	"encoding/binary"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/kms"
)

// wallEpoch is the constant with which time.Now converts the kernel's time: the seconds from 1885 to 1970.
const wallEpoch = 2682288000

// WithWrongClock returns a copy of a program whose time.Now is ahead by whole seconds, or behind if ahead is negative. Timers work as
// usual. Go does not read the time through libc, so the copy has another constant in its code. That works on amd64 only.
//
// The copy rejects signatures of clients that have the right time. Run the copy itself as the client, or use KMSAhead.
func WithWrongClock(t testing.TB, program string, ahead time.Duration) string {
	t.Helper()
	if runtime.GOARCH != "amd64" {
		t.Skip("changing the clock of a program needs amd64")
	}
	code, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	right := binary.LittleEndian.AppendUint32(nil, wallEpoch)
	wrong := binary.LittleEndian.AppendUint32(nil, uint32(wallEpoch+ahead/time.Second)) //nolint:gosec // it has room for 50 years
	if n := bytes.Count(code, right); n != 1 {
		t.Fatalf("%s contains the epoch of time.Now %d times instead of once", program, n)
	}
	// Another process writes the file, for the reason in compileOnce.
	path := filepath.Join(t.TempDir(), "keyward")
	write := exec.Command("sh", "-c", `cat >"$0" && chmod +x "$0"`, path)
	write.Stdin = bytes.NewReader(bytes.Replace(code, right, wrong, 1))
	if out, err := write.CombinedOutput(); err != nil {
		t.Fatalf("writing %s: %v\n%s", path, err, out)
	}
	return path
}

// KMSAhead returns a client whose clock is ahead, or behind if ahead is negative.
func (i *Installation) KMSAhead(ahead time.Duration) *kms.Client {
	return kms.New(i.KMS().Options(), func(o *kms.Options) { o.HTTPSignerV4, o.AuthSchemes = signerAhead(ahead), nil })
}

// signerAhead signs like a client whose clock is ahead by this time.
type signerAhead time.Duration

// SignHTTP implements kms.HTTPSignerV4.
func (s signerAhead) SignHTTP(
	ctx context.Context, c aws.Credentials, r *http.Request, hash, service, region string, _ time.Time, options ...func(*v4.SignerOptions),
) error {
	return v4.NewSigner().SignHTTP(ctx, c, r, hash, service, region, time.Now().Add(time.Duration(s)), options...)
}
