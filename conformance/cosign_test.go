package conformance

import (
	"errors"
	"io/fs"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/crane"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/random"
)

// cosign signs an artifact and a container image with a key in KMS, and verifies both, also with the public key alone.
func cosign(t *testing.T, h installation) {
	needProgram(t, `GitVersion: +v3\.`, "cosign", "version")
	dir, printed := h.typed(t, "cosign")
	wants(t, printed, "through KMS: Verified OK", "offline: Verified OK")
	h.cosignRefusals(t, dir)
	h.cosignImage(t, dir)
}

// offline removes the endpoint and the access key from the environment. If cosign downloaded Sigstore's trust roots, it would
// create the folder no-tuf.
const offline = `
	unset ${!AWS_*}
	export AWS_EC2_METADATA_DISABLED=true TUF_ROOT=$PWD/no-tuf
`

// cosignRefusals checks that offline verification does not use KMS, and fails for a changed artifact. dir is the folder of the
// page's commands.
func (h installation) cosignRefusals(t *testing.T, dir string) {
	t.Helper()
	printed := h.shell(t, dir, offline+`
		fails cosign verify-blob --key awskms:///alias/release-signing --bundle artifact.bundle --insecure-ignore-tlog artifact.tar 2> kms.log
		grep -o 'get credentials' kms.log | uniq
		echo changed >> artifact.tar
		fails cosign verify-blob --key cosign.pub --bundle artifact.bundle --insecure-ignore-tlog artifact.tar 2> changed.log
		grep -o 'invalid signature' changed.log | uniq`)
	if want := "get credentials\ninvalid signature\n"; printed != want {
		t.Errorf("printed %q, want %q", printed, want)
	}
	if _, err := os.Stat(filepath.Join(dir, "no-tuf")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("cosign looked for Sigstore's roots: %v", err)
	}
}

// cosignImage signs an image in a registry. The key's URL contains the endpoint, which cosign also supports.
func (h installation) cosignImage(t *testing.T, dir string) {
	t.Helper()
	shelf := httptest.NewServer(registry.New(registry.WithReferrersSupport(true), registry.Logger(log.New(t.Output(), "", 0))))
	defer shelf.Close()
	image, err := random.Image(1024, 2)
	if err != nil {
		t.Fatal(err)
	}
	repository := strings.TrimPrefix(shelf.URL, "http://") + "/shop/app"
	if err := crane.Push(image, repository+":v1"); err != nil {
		t.Fatal(err)
	}
	digest, err := image.Digest()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("IMAGE", repository+"@"+digest.String())
	t.Setenv("HOST", strings.TrimPrefix(h.Endpoint, "https://"))
	printed := h.shell(t, dir, `
		cosign sign --yes --key "awskms://$HOST/alias/release-signing" \
			--signing-config no-services.json --trusted-root no-roots.json -a build=7 "$IMAGE" 2> sign.log || { cat sign.log; exit 1; }
		`+offline+`
		cosign verify --key cosign.pub --insecure-ignore-tlog -a build=7 "$IMAGE" 2> /dev/null
		fails cosign verify --key cosign.pub --insecure-ignore-tlog -a build=8 "$IMAGE" 2> other.log
		grep -o 'missing or incorrect annotation' other.log | uniq`)
	wants(t, printed, digest.String(), "missing or incorrect annotation")
}
