package access

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/sigv4"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/command/target"
)

// ConsoleCommand is `keyward console`.
type ConsoleCommand struct {
	Open bool `help:"Open the console in a browser instead of printing the link."`
	target.InstallationFlags
}

// Needs implements target.Command.
func (*ConsoleCommand) Needs() target.Needs { return target.Needs{} }

// Run prints a link to the console that signs in. For an endpoint on another machine it prints a code to paste, because browsers may
// send the addresses of visited pages to their makers.
func (c *ConsoleCommand) Run(ctx context.Context, env target.Env) error {
	i, err := c.InstallationFlags.Open(ctx, env)
	if err != nil {
		return err
	}
	key, err := visitor(ctx, i)
	if err != nil {
		return fmt.Errorf("reading the AWS credentials: %w", err)
	}
	now := time.Now().UTC()
	days := signInDays(now)
	code, err := signInCode(key, i.Config.Region, days)
	if err != nil {
		return err
	}
	address := strings.TrimSuffix(*i.Config.BaseEndpoint, "/") + "/console/"
	expiry := now.Truncate(24*time.Hour).AddDate(0, 0, len(days))
	if key.CanExpire && key.Expires.Before(expiry) {
		expiry = key.Expires.UTC()
	}
	end := terminal.Minute(expiry)
	if !onLoopback(address) {
		_, _ = fmt.Fprintf(env.Stderr, "Open %s and paste this code under \"Sign in with a link\". "+
			"Do not share it: until %s, it grants the same access as your access key.\n", address, end)
		_, err = fmt.Fprintln(env.Stdout, code)
		return err
	}
	link := address + "#signin=" + code
	if c.Open {
		return openBrowser(ctx, link)
	}
	_, _ = fmt.Fprintf(env.Stderr, "Do not share this link: until %s, it grants the permissions of access key %s.\n",
		end, key.AccessKeyID)
	_, err = fmt.Fprintln(env.Stdout, link)
	return err
}

// visitor returns the access key that signs in: the shell's if it is for this endpoint, or else the one that signs the commands' requests.
// A link for another user must not contain the administrator's key.
func visitor(ctx context.Context, i *target.Connection) (aws.Credentials, error) {
	if i.Shell != nil {
		if key, err := i.Shell.Retrieve(ctx); err == nil {
			return key, nil
		}
	}
	return i.Config.Credentials.Retrieve(ctx)
}

// signInDays returns the UTC days for which the sign-in is valid: today, and tomorrow if it begins soon.
func signInDays(now time.Time) []string {
	const form = "20060102"
	days := []string{now.Format(form)}
	if soon := now.Add(8 * time.Hour).Format(form); soon != days[0] {
		days = append(days, soon)
	}
	return days
}

// signInCode returns what the console needs to sign requests. It contains keys of single days instead of the secret access key.
func signInCode(key aws.Credentials, region string, days []string) (string, error) {
	content := struct {
		AccessKeyID  string            `json:"accessKeyId"`
		SessionToken string            `json:"sessionToken,omitempty"`
		Region       string            `json:"region"`
		Days         map[string][]byte `json:"days"`
	}{key.AccessKeyID, key.SessionToken, region, map[string][]byte{}}
	for _, day := range days {
		content.Days[day] = sigv4.DeriveDayKey(secret.FromString(key.SecretAccessKey), day).Expose()
	}
	text, err := json.Marshal(content)
	return base64.RawURLEncoding.EncodeToString(text), err
}

func onLoopback(address string) bool {
	parsed, err := url.Parse(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(parsed.Hostname())
	return parsed.Hostname() == "localhost" || err == nil && ip.IsLoopback()
}
