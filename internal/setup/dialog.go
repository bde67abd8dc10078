package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/settings"
	"keyward/internal/base/terminal"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
)

// userName is IAM's pattern, which also makes the name safe in a file name.
var userName = regexp.MustCompile(`^[\w+=,.@-]{1,64}$`)

// askNames completes --name and --admin on a terminal, and validates them.
func (h *host) askNames(ctx context.Context) (err error) {
	interactive := !h.Yes && h.Restore == ""

	if interactive && !h.repeated && len(h.Names) == 0 {
		answer, err := h.Terminal.Line(ctx, "DNS name that clients will use (Enter for this host's name): ")
		if err != nil {
			return err
		}
		h.Names = strings.Fields(answer)
	}
	if interactive && h.Admin == "" && (!h.existing || h.hasInitialKey()) {
		if h.Admin, err = h.Terminal.Line(ctx, "Your user name as administrator (Enter to skip): "); err != nil {
			return err
		}
	}

	for _, name := range h.Names {
		if !endpointcert.IsHostName(name) && net.ParseIP(name) == nil {
			return fmt.Errorf("--name %q is not a host name or an IP address; omit the scheme and the port", name)
		}
	}
	if h.Admin != "" && (!userName.MatchString(h.Admin) || strings.EqualFold(h.Admin, "admin")) {
		return fmt.Errorf("--admin %q must be a personal name of up to 64 letters, digits and +=,.@_-", h.Admin)
	}
	return nil
}

func (h *host) hasInitialKey() bool {
	endpoint, err := h.service.Endpoint()
	return err == nil && endpoint.AccessKeyID != ""
}

// confirm shows the plan and asks once.
func (h *host) confirm(ctx context.Context) error {
	if h.brief {
		h.printChanges()
	} else {
		h.printPlan()
	}
	h.printWarnings()
	if err := h.approveRevocations(); err != nil {
		return err
	}
	return h.askToContinue(ctx)
}

func (h *host) askToContinue(ctx context.Context) error {
	if h.Yes {
		return nil
	}

	agreed, err := h.Terminal.Confirm(ctx, "Continue?")
	if err == nil && !agreed {
		return errors.New("setup was not confirmed")
	}
	return err
}

func (h *host) row(name, value string) { h.printf("  %-16s %s\n", name, value) }

func (h *host) printPlan() {
	database := "SQLite"
	if h.database() != "" {
		database = "PostgreSQL"
	}

	switch {
	case h.existing:
		h.printf("Keeping the installation in %s. Changed settings restart the service.\n", h.data)
	case h.Restore != "":
		h.printf("Restoring into %s. The service stops, and any existing data is moved aside.\n", h.data)
		h.row("database", database)
		h.warn("All changes after the backup are undone.")
	default:
		h.printf("Creating an installation in %s. Use --config to change the permanent choices.\n", h.data)
		h.row("account", cmp.Or(h.setting("account"), installation.DefaultAccount)+" (permanent)")
		h.row("region", cmp.Or(h.setting("region"), installation.DefaultRegion)+" (permanent)")
		h.row("trail-bucket", cmp.Or(h.setting("trail-bucket"), "trail")+" (permanent)")
		h.row("database", database+" (permanent)")
		if !h.effective().Bool("empty") {
			h.row("key store", `ExampleKeyStore with two HSMs ("empty: true" omits it)`)
		}
	}

	if report := h.restore.report; report != nil {
		h.row("verified backup", h.restore.verified)
		if !h.AsOf.IsZero() {
			h.row("bucket as of", h.AsOf.UTC().Format(time.DateTime+" UTC"))
		}
		h.row("made", terminal.Minute(report.Made))
		h.row("KMS keys", fmt.Sprint(report.Keys))
	}
	for _, name := range h.settings.config.Changed {
		if !h.service.Settings[name].Is(settings.Permanent) {
			h.row(name, strings.Join(h.Redact(h.effective()[name]), " "))
		}
	}

	h.printSeal()
	if h.destination.unusable == nil {
		h.row("backups", h.backupDirectory())
	} else {
		h.row("backups", "none")
	}
	if h.limitsBackups() {
		h.row("retention", describeBackupLimit())
	}
	h.printAdministrator()
}

func (h *host) printSeal() {
	seal := h.seal.target
	uri, _, _ := strings.Cut(seal.Seal, "?")
	h.row("seal", cmp.Or(uri, seal.SealPassphraseFile, seal.SealKey, rootkey.PassphraseVariable))
}

func (h *host) printAdministrator() {
	if h.Admin != "" {
		h.row("administrator", h.Admin)
		if h.existing && h.hasInitialKey() {
			h.warn("The initial access key will be deactivated. Applications that use it need their own credentials.")
		}
	}
}

func (h *host) printWarnings() {
	for _, warning := range h.warnings {
		h.printf("warning: %s\n", warning)
	}
	h.printf("\n")
}

// printNextSteps prints what the operator has to configure on other hosts.
func (h *host) printNextSteps() error {
	endpoint, err := h.service.Endpoint()
	if err != nil {
		return err
	}
	public, err := h.publicURL(endpoint.Endpoint)
	if err != nil {
		return err
	}

	h.printf("\nClients need their own credentials, and these variables:\n")
	client := installation.Environment{Endpoint: public.String(), Region: endpoint.Region}
	for line := range strings.Lines(client.Script()) {
		h.printf("  %s", line)
	}
	if endpoint.CABundle != "" {
		h.printf("  export AWS_CA_BUNDLE=$PWD/endpoint.crt  # a copy of %s\n", endpoint.CABundle)
	}

	h.printf("\nPrometheus needs a copy of /usr/share/keyward/alerts.yml, and these entries:\n")
	h.printf("  rule_files: [alerts.yml]\n  scrape_configs:\n    - job_name: keyward\n      honor_labels: true\n")
	h.printf("      scheme: %s\n", public.Scheme)
	if endpoint.CABundle != "" {
		h.printf("      tls_config: {ca_file: endpoint.crt}\n")
	}
	h.printf("      static_configs: [{targets: ['%s']}]\n", public.Host)

	h.printBucketNote()
	h.printf("\nShip /var/log/keyward/events.json to your SIEM.\n")
	h.printCredentialsNote()
	h.printf("\n")
	return nil
}

func (h *host) printCredentialsNote() {
	if h.Admin != "" && exists(h.credentialsFile()) {
		h.printf("Your credentials are in %s. Move that file to your password manager.\n", h.credentialsFile())
	}
}

// publicURL returns the endpoint for clients on other hosts.
func (h *host) publicURL(local string) (*url.URL, error) {
	public, err := url.Parse(local)
	if err != nil || public.Scheme != "https" {
		return public, err
	}

	names, err := h.service.Names()
	if err != nil {
		return nil, err
	}
	hostname, err := os.Hostname()
	if err != nil {
		return nil, err
	}

	public.Host = net.JoinHostPort(slices.Concat(h.Names, names, []string{hostname})[0], public.Port())
	return public, nil
}
