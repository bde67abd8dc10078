package scripts_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
)

// keystrokes is an input whose lines are made when the shell reads them.
type keystrokes []func() string

func (k *keystrokes) Read(p []byte) (int, error) {
	if len(*k) == 0 {
		return 0, io.EOF
	}
	line := (*k)[0]()
	*k = (*k)[1:]
	return copy(p, line+"\n"), nil
}

// mfaUser types commands with token files into the interactive shell.
type mfaUser struct {
	t   *testing.T
	dir string
}

func (u mfaUser) must(err error) {
	if err != nil {
		u.t.Error(err)
	}
}

func (u mfaUser) tokens() string { return filepath.Join(u.dir, "tokens.json") }

// newKey returns a private key and the path of its public key.
func (u mfaUser) newKey(name string) (*rsa.PrivateKey, string) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	u.must(err)
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	u.must(err)
	path := filepath.Join(u.dir, name)
	u.must(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600))
	return key, path
}

// sign signs the token file, and returns the path of the signed copy.
func (u mfaUser) sign(key *rsa.PrivateKey) string {
	var file struct {
		Version string              `json:"version"`
		Tokens  []map[string][]byte `json:"tokens"`
	}
	text, err := os.ReadFile(u.tokens())
	u.must(err)
	u.must(json.Unmarshal(text, &file))
	if file.Version != "2.0" || len(file.Tokens) != 2 || len(file.Tokens[0]) != 2 {
		u.t.Errorf("the token file of two HSMs is:\n%s", text)
	}
	for _, token := range file.Tokens {
		token["signed"], err = rsa.SignPKCS1v15(nil, key, crypto.SHA256, token["unsigned"])
		u.must(err)
	}
	text, err = json.Marshal(file)
	u.must(err)
	text = bytes.ReplaceAll(text, []byte(`=="`), []byte("\r\n==\"")) // base64 without -w0 breaks lines
	u.must(os.WriteFile(u.tokens()+".signed", text, 0o600))
	return u.tokens() + ".signed"
}

// expect types lines into a new shell, and checks its last answer. For a private key, it signs the token file.
func (u mfaUser) expect(want string, lines ...any) {
	u.t.Helper()
	var input keystrokes
	for _, line := range lines {
		input = append(input, func() string {
			if key, ok := line.(*rsa.PrivateKey); ok {
				return u.sign(key)
			}
			return line.(string)
		})
	}
	var out, prompts bytes.Buffer
	cloudhsmcli.Run(u.t.Context(), cloudhsmcli.Env{
		Args: []string{"interactive"}, Stdin: &input, Stdout: &out, Stderr: &prompts,
		Getenv: func(name string) string { return map[string]string{"KEYWARD_DATA": u.dir}[name] },
	})
	last := out.String()[max(0, strings.LastIndex(out.String(), `"error_code"`)):]
	if !strings.Contains(strings.Join(strings.Fields(last), " "), want) {
		u.t.Errorf("the last answer lacks %s:\n%s%s", want, &out, &prompts)
	}
}

func TestMFA(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice", "bob")
	u := mfaUser{t, t.TempDir()}
	u.must(clusterconfig.Save(clusterconfig.DirIn(u.dir), clusterconfig.Config{
		ClusterID: cluster.ID, Addresses: cluster.Addresses(), TrustAnchor: string(cluster.CA),
	}))
	first, firstPath := u.newKey("first.pub")
	second, secondPath := u.newKey("second.pub")
	const (
		alice    = " --username alice --role crypto-user"
		password = hsmtest.UserPassword
		done     = `"data": { "username": "alice", "role": "crypto-user" }`
		enabled  = `[ { "strategy": "token-sign", "status": "enabled" } ]`
		listed   = `"alice", "role": "crypto-user", "locked": "false", "mfa": `
		plain    = "login" + alice + " --password " + password
		admin    = "login --username admin --role admin --password " + hsmtest.AdminPassword
		bob      = "login --username bob --role crypto-user --password " + password
		change   = "user change-mfa token-sign" + alice + " --change-password " + password
	)
	token := " --token " + u.tokens()
	login := plain + " mfa-token-sign" + token

	u.expect("has no MFA", login)
	u.expect("not permitted", bob, change+token, first, firstPath)
	u.expect("does not match", plain, change+token, first, secondPath)
	u.expect(done, plain, change+token, first, firstPath)
	u.expect(listed+enabled+`, "quorum": `+enabled, "user list")

	// Somebody without the private key can neither log in nor lock the user.
	for range hsmproto.MaxWrongPasswords {
		u.expect("The user has MFA", "login"+alice+" --password guessing")
		u.expect("does not match", "login"+alice+" --password guessing mfa-token-sign"+token, second)
	}
	u.expect("The user has MFA", plain)
	u.expect("is not signed", login, "")
	u.expect("The path cannot be used", login, "'tokens.json'")
	u.expect("Incorrect authentication credentials", "login"+alice+" --password guessing mfa-token-sign"+token, first)
	u.expect(`"matched_keys"`, login, first, "key list")
	u.expect("is missing a token", login, u.tokens()+".signed")

	u.expect("--change-quorum", login, first, change+token, second, secondPath)
	u.expect(done, login, first, change+token+" --change-quorum", second, secondPath)
	u.expect("does not match", login, first)
	u.expect(done, admin, "user change-password"+alice+" --password "+password)
	u.expect("The user has MFA", plain)
	u.expect(done, login, second)

	u.expect(listed+`[], "quorum": `+enabled, admin, "user change-password"+alice+" --deregister-mfa --password "+password, "user list")
	u.expect(done, plain, change+token, second, secondPath)
	u.expect(listed+`[], "quorum": []`, admin, change+" --deregister --change-quorum", "user list")
	u.expect(done, plain)
}
