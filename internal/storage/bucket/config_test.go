package bucket

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

// Every secret in these tests contains "hunter2".
const keys = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hunter2-secret\n"

func noEnv(string) string { return "" }

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "s3.env")
	must.Do(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestConfigAsPeopleSaveIt(t *testing.T) {
	token := strings.Repeat("t", 6000) + "=="
	file := writeFile(t, "\ufeff# backups\r\n\r\nexport AWS_ACCESS_KEY_ID = \"id\" # new\r\n"+
		"AWS_SECRET_ACCESS_KEY='a #$b\\c+/defg'\r\n  AWS_SESSION_TOKEN="+token+"\r\n"+
		"AWS_ENDPOINT_URL= # default\r\nAWS_REGION=eu-west-1 # Ireland\r\nBUCKET_OWNER=1111-2222-3333")

	c := must.Value(readConfig(file, noEnv))(t)
	for _, pair := range [][2]string{
		{c.accessKeyID, "id"},
		{string(c.secretKey.Expose()), `a #$b\c+/defg`},
		{string(c.sessionToken.Expose()), token},
		{c.endpoint.String(), "https://s3.eu-west-1.amazonaws.com"},
		{c.owner, "111122223333"},
	} {
		if pair[0] != pair[1] {
			t.Errorf("got %q, want %q", pair[0], pair[1])
		}
	}
}

func TestInvalidConfig(t *testing.T) {
	for line, want := range map[string]string{
		"hunter2":                                "line 3: expected NAME=value",
		"hunter2==":                              "line 3: unknown setting",
		"AWS_SESSION_TOKEN='hunter2":             "quotation mark",
		"AWS_SECRET_ACCESS_KEY=":                 "required",
		"AWS_REGION=EU (Ireland)":                "not a Region name",
		"AWS_ENDPOINT_URL=localhost:9000":        "not a URL",
		"AWS_ENDPOINT_URL_S3=http://a:hunter2@b": "not a URL",
		"[default]":                              "AWS credentials file",
		"aws_secret_access_key = hunter2":        "AWS credentials file",
		"Access key ID,Secret access key":        "AWS credentials file",
		"https_proxy=http://a:hunter2#@b":        "HTTPS_PROXY is not a URL",
		"AWS_S3_ADDRESSING_STYLE=dns":            "path or virtual",
		"AWS_CA_BUNDLE=s3.env":                   "not in PEM format",
	} {
		_, err := readConfig(writeFile(t, keys+line), noEnv)
		checkError(t, err, want)
	}

	public := writeFile(t, keys)
	must.Do(t, os.Chmod(public, 0o644))
	_, err := readConfig(public, noEnv)
	checkError(t, err, "can be read by others")

	for _, file := range []string{"", writeFile(t, "# empty\n")} {
		if _, err := readConfig(file, noEnv); !errors.Is(err, ErrNoConfig) {
			t.Errorf("%q: %v", file, err)
		}
	}
}

func TestURLs(t *testing.T) {
	file := writeFile(t, keys)
	for url, want := range map[string]string{"s3://b": "s3://b", "S3://b/c/d/": "s3://b/c/d"} {
		b := must.Value(Open(url, file, noEnv))(t)
		if b.URL("") != want || b.URL("x") != want+"/x" {
			t.Errorf("%s: got %s and %s", url, b.URL(""), b.URL("x"))
		}
	}

	for _, url := range []string{"b", "s3://", "s3://b//c", "s3://b/../c", "s3://id:hunter2@b"} {
		_, err := Open(url, file, noEnv)
		checkError(t, err, "s3://BUCKET/PREFIX")
	}
}

func FuzzSettings(f *testing.F) {
	f.Add("hunter2==")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parseSettings(secret.FromString(keys + text)); err != nil {
			checkError(t, err, "")
		}
	})
}
