//go:build long

package scripts_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmtest"
)

// keyCeremony is a shell at a terminal, and a directory in which approvers sign with openssl.
type keyCeremony struct {
	*terminal
	dir string
}

// answer types a line. The answer, without its indentation, must match a pattern in which * stands for a string's contents.
func (c *keyCeremony) answer(line, pattern string) string {
	c.t.Helper()
	c.send(line + enter)
	c.expect("{\n")
	from := c.all.Len() - len(c.pending) - len("{\n")
	c.expect("\n}\n")
	got := regexp.MustCompile(`\n *`).ReplaceAllString(c.all.String()[from:c.all.Len()-len(c.pending)], "")
	c.expect("aws-cloudhsm > ")
	if !regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, `[^"]*`)).MatchString(got) {
		c.t.Fatalf("%s\n got %s\nwant %s", line, got, pattern)
	}
	return got
}

func (c *keyCeremony) sh(script string) string {
	c.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = c.dir
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%s: %v", script, err)
	}
	return string(out)
}

func (c *keyCeremony) signature(user string, digest any) string {
	return c.sh(fmt.Sprintf(`echo -n %s | base64 -d > token.bin
		openssl pkeyutl -sign -inkey %s.key -pkeyopt digest:sha256 -keyform PEM -in token.bin -out token.sig.bin
		base64 -w0 token.sig.bin`, digest, user))
}

func (c *keyCeremony) edit(name string, change func(file map[string]any)) {
	c.t.Helper()
	var file map[string]any
	if err := json.Unmarshal([]byte(c.sh("cat "+name)), &file); err != nil {
		c.t.Fatal(err)
	}
	change(file)
	content, _ := json.Marshal(file) // it was JSON
	if err := os.WriteFile(filepath.Join(c.dir, name), content, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *keyCeremony) register(user string) { c.registerAs(user, "crypto-user", hsmtest.UserPassword) }

func (c *keyCeremony) registerAs(user, role, password string) {
	c.sh(fmt.Sprintf("openssl genrsa -out %[1]s.key; openssl rsa -in %[1]s.key -outform PEM -pubout -out %[1]s.pub", user))
	c.answer("quorum token-sign generate --service registration --token "+user+".key", `"data": "`+user+`.key exists and is not a token file. Specify another file"`)
	c.answer("quorum token-sign generate --service registration --token tokenfile", `"data": {"path": "tokenfile"}`)
	c.edit("tokenfile", func(file map[string]any) {
		token := file["tokens"].([]any)[0].(map[string]any)
		token["signed"] = c.signature(user, token["unsigned"])
	})
	who := `"data": {"username": "` + user + `","role": "` + role + `"}`
	c.answer("login --username "+user+" --role "+role+" --password "+password, who)
	c.answer("user change-quorum token-sign register --public-key "+user+".pub --signed-token tokenfile", who)
}

// approve generates a token that the first two users sign, and returns its file.
func (c *keyCeremony) approve(service, label string) string {
	name := label + ".token"
	c.answer("quorum token-sign generate --service "+service+" --token "+name+" --filter attr.label="+label, `"data": {"path": "`+name+`"}`)
	c.edit(name, func(file map[string]any) {
		if len(file) != 6 || file["version"] != "2.0" || file["service"] != service || file["key_reference"] == nil || file["approval_data"] == nil {
			c.t.Errorf("the token file is %v", file)
		}
		for _, user := range []string{"crypto_user1", "crypto_user2"} {
			file["signatures"] = append(file["signatures"].([]any),
				map[string]string{"username": user, "role": "crypto-user", "signature": c.signature(user, file["token"])})
		}
	})
	return name
}

// TestKeyQuorumGuide types the steps of the CloudHSM User Guide for a key with a quorum, and then manages such keys.
func TestKeyQuorumGuide(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("crypto_user1", "crypto_user2", "crypto_user3")
	cmd := command(t, []*hsmtest.Cluster{cluster}, "interactive")
	cmd.Dir = t.TempDir()
	c := &keyCeremony{openTerminal(t, cmd, normalSize), cmd.Dir}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	c.expect("aws-cloudhsm > ")
	for _, user := range []string{"crypto_user3", "crypto_user2"} {
		c.register(user)
		c.answer("logout", "Logout successful")
	}
	c.register("crypto_user1")
	const (
		generate = "key generate-asymmetric-pair rsa --public-exponent 65537 --modulus-size-bits 2048 --public-label public --private-label private " +
			"--public-attributes verify=true --private-attributes sign=true --share-crypto-users crypto_user2 "
		values = `"shared-users": [{"username": "crypto_user2","key-coverage": "full"}],` +
			`"key-quorum-values": {"manage-key-quorum-value": 2,"use-key-quorum-value": 2},"cluster-coverage": "full"}`
		sign   = "crypto sign rsa-pkcs --key-filter attr.label=private --hash-function sha256 --data YWJjMTIz"
		failed = `{"error_code": 1,"data": "Quorum Failed"}`
	)
	c.answer(generate+"crypto_user3 --manage-private-key-quorum-value 3 --use-private-key-quorum-value 4", `"data": "Invalid quorum value provided."`)
	c.answer(generate+"--use-private-key-quorum-value 2", "must be set to a value greater than 1")
	c.answer(generate+"--manage-private-key-quorum-value 2 --use-private-key-quorum-value 2", values)
	c.answer("key list --verbose --filter attr.label=private", values)
	c.answer("key list --verbose --filter attr.label=public", `{"manage-key-quorum-value": 0,"use-key-quorum-value": 0}`)
	c.answer(sign, failed)
	approved := sign + " --approval " + c.approve("key-usage", "private")
	c.answer("quorum token-sign list", `{"tokens": [{"username": "crypto_user1","service": "key-usage","key-reference": "0x*","minimum-token-count": 1}]}`)
	signed := c.answer(approved, `{"error_code": 0,"data": {"key-reference": "0x*","signature": "*"}}`)
	c.answer("crypto verify rsa-pkcs --key-filter attr.label=public --hash-function sha256 --data YWJjMTIz --signature "+strings.Split(signed, `"`)[11], "verified")
	c.answer(approved, `{"error_code": 1,"data": "Quorum approval is required for this operation"}`)
	c.answer("quorum token-sign list", `{"tokens": []}`)

	const quorum = " --share-crypto-users crypto_user2 --manage-key-quorum-value 2 --use-key-quorum-value 2"
	c.answer("key generate-symmetric aes --label aes --key-length-bytes 32 --attributes wrap=true unwrap=true"+quorum, values)
	for _, step := range [][3]string{
		{"key share --filter attr.label=private --username crypto_user3 --role crypto-user", "private", "Key shared successfully"},
		{"key unshare --filter attr.label=private --username crypto_user3 --role crypto-user", "private", "Key unshared successfully"},
		{"key set-attribute --filter attr.label=private --name decrypt --value true", "private", "Attribute set successfully"},
		{"key wrap aes-zero-pad --payload-filter attr.label=private --wrapping-filter attr.label=aes --path wrapped", "", "payload_key_reference"},
		{"key unwrap aes-zero-pad --filter attr.label=aes --data-path wrapped --key-type-class rsa-private --label copy" + quorum, "aes", values},
	} {
		line, label, want := step[0], step[1], step[2]
		c.answer(line, failed)
		if label != "" {
			c.answer(line+" --approval "+c.approve("key-management", label), want)
			continue
		}
		line += " --payload-approval " + c.approve("key-management", "private")
		c.answer(line, failed)
		c.answer(line+" --wrapping-approval "+c.approve("key-management", "aes"), want)
	}
}
