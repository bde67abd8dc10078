//go:build long

package keystore

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// TestNetworkOfAKeyStore breaks and repairs the network of a key store with the AWS CLI. It follows docs/hsms/create-key-store.md, but
// with small subnets, so that one can be filled. The scripts share their shell variables and functions.
func TestNetworkOfAKeyStore(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i, dir := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}}), t.TempDir()
	play := func(name, text string) {
		t.Helper()
		kept := filepath.Join(dir, "variables")
		i.Shell(dir, fmt.Sprintf("if [ -e %[1]s ]; then source %[1]s; fi\n%[2]s\n%[3]s\ndeclare -p ${!SUBNET_*} VPC CLUSTER STORE KEY GROUP rule ACL 2>/dev/null >%[1]s || true\ndeclare -f >>%[1]s\n",
			kept, networkScript(t, "prelude"), text), "")
		t.Logf("%s succeeded", name)
	}
	play("0-site", networkScript(t, "0-site"))
	build := keywardtest.Script(keywardtest.Blocks(t, "../../docs/hsms/create-key-store.md", "getting-started", "sh"))
	const anySubnets = "$(aws ec2 describe-subnets --query 'Subnets[].SubnetId' --output text)"
	if !strings.Contains(build, anySubnets) {
		t.Fatalf("create-key-store.md does not choose its subnets with %s", anySubnets)
	}
	build = strings.Replace(build, anySubnets, "$SUBNET_A $SUBNET_B $SUBNET_C", 1)
	play("getting started", strings.Replace(build, "STORE=", networkScript(t, "before-store")+"STORE=", 1))
	for _, name := range []string{"1-group", "2-acl", "3-subnet"} {
		play(name, networkScript(t, name))
	}
}

func networkScript(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "network", name+".sh"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
