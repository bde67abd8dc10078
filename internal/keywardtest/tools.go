package keywardtest

import (
	"fmt"
	"os/exec"
	"sync"
	"testing"
)

// NeedTools skips the test unless the command line tools that the documentation uses are installed.
func NeedTools(t testing.TB) {
	t.Helper()
	for _, tool := range []string{"bash", "aws", "openssl", "base64", "pgrep", "python3"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", tool)
		}
	}
	if version, ignores := awsVersion(); ignores {
		t.Skipf("this AWS CLI would call AWS instead of keyward, because it does not know AWS_ENDPOINT_URL; install 1.29, 2.13 or later: %s", version)
	}
}

// awsVersion returns the version of the AWS CLI, and whether it ignores AWS_ENDPOINT_URL.
var awsVersion = sync.OnceValues(func() (version string, ignores bool) {
	out, err := exec.Command("aws", "--version").CombinedOutput()
	var major, minor int
	if _, scanned := fmt.Sscanf(string(out), "aws-cli/%d.%d", &major, &minor); scanned != nil || err != nil {
		return fmt.Sprint(string(out), err), true
	}
	return string(out), major == 1 && minor < 29 || major == 2 && minor < 13
})
