package cloudhsmcli

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"

	"keyward/internal/command/clusters"
	"keyward/internal/hsm/clusterconfig"
)

// offline marks operations that need no HSM.
type offline interface{ needsNoHsm() }

// configureCommand is `configure`. Omitted options keep their values, except the addresses: without any, each command asks the control
// plane.
type configureCommand struct {
	Machines []string `type:"addresses" placeholder:"NAME" help:"The comma-separated names or IP addresses of the HSM hosts in a multi-node installation. If you specify the hosts, you do not need an access key."`
	Region   string   `type:"value" placeholder:"REGION" help:"The Region of the CloudHSM API."`
	Endpoint string   `type:"value" placeholder:"URL" help:"The endpoint of the CloudHSM API."`
	Label    string   `type:"value" placeholder:"LABEL" help:"The label of the cluster's PKCS #11 token (default: hsm1)."`
	Enable   bool     `name:"enable-key-availability-check" help:"Allow a key to be used only if it exists on at least two HSMs. Reverses --disable-key-availability-check."`
	NoClient bool     `name:"no-client-cert" help:"Unset the client certificate for mTLS."`

	EnableCertificateStorage  bool `help:"Ignored: certificates can always be stored."`
	DisableCertificateStorage bool `help:"Ignored."`
	EnableValidateKeyAtInit   bool `help:"Ignored: keys are always validated."`
	DisableValidateKeyAtInit  bool `help:"Ignored."`
}

func (*configureCommand) needsNoHsm() {}

func (c *configureCommand) run(ctx context.Context, s *session) (any, error) {
	if s.options.ClusterID == "" && len(s.options.Address) > 0 { // the HSMs know their cluster
		return (&standardCommand{configureCommand: *c}).run(ctx, s)
	}
	return c.configure(ctx, s, clusters.Places.SaveOwn)
}

// addCommand is `configure-cli add-cluster`.
type addCommand struct{ configureCommand }

func (c *addCommand) run(ctx context.Context, s *session) (any, error) {
	return c.configure(ctx, s, clusters.Places.Save)
}

func (c *configureCommand) configure(ctx context.Context, s *session, save func(clusters.Places, clusterconfig.Config) error) (any, error) {
	if s.options.ClusterID == "" {
		return nil, failure("Specify the cluster with --cluster-id ID")
	}
	where, err := clusters.FindPlaces(s.env.Getenv)
	if err != nil {
		return nil, err
	}
	kept, err := where.Load(s.options.ClusterID)
	if err != nil {
		return nil, err
	}
	if !c.NoClient { // an error suggests this option without the addresses
		kept.Addresses = nil
	}
	if kept, err = s.options.choice().Over(kept); err != nil {
		return nil, err
	}
	if err := c.apply(&kept, s.options); err != nil {
		return nil, err
	}
	if kept.TrustAnchor == "" {
		if kept.TrustAnchor, err = clusters.ReadCustomerCA(); err != nil {
			return nil, err
		}
	}
	if kept.TrustAnchor == "" {
		return nil, failure("Specify the CA that signed the cluster certificate with --hsm-ca-cert FILE")
	}
	clusters.Pin(ctx, &kept, clusters.At(c.Endpoint))
	if err := save(where, kept); err != nil {
		return nil, err
	}
	return c.saved(), nil
}

func (c *configureCommand) saved() messageAnswer {
	if c.DisableCertificateStorage || c.DisableValidateKeyAtInit {
		return messageAnswer{"Configuration saved. --disable-certificate-storage and --disable-validate-key-at-init have no effect"}
	}
	return messageAnswer{"Configuration saved"}
}

// hostName matches the names of DNS.
var hostName = regexp.MustCompile(`^\w[\w.-]{0,253}$`)

func (c *configureCommand) apply(to *clusterconfig.Config, options globals) error {
	for _, machine := range c.Machines {
		if _, err := netip.ParseAddr(machine); err != nil && !hostName.MatchString(machine) {
			return failf("--machines needs names or IP addresses without ports, such as kms1,10.0.1.12, and not %q", machine)
		}
	}
	switch {
	case c.NoClient && options.ClientCert != "":
		return failure("Specify either --no-client-cert or --client-cert-hsm-tls-file")
	case len(c.Machines) == 0:
	case len(options.Address) > 0:
		return failure("Specify either --machines or --address")
	case to.ClusterID == "":
		return failure("An HSM host can serve several clusters: add --cluster-id ID")
	default:
		to.Addresses, to.Machines = nil, c.Machines
	}
	to.Region = cmp.Or(c.Region, to.Region)
	to.Endpoint = cmp.Or(c.Endpoint, to.Endpoint)
	to.Label = cmp.Or(c.Label, to.Label)
	if c.Enable {
		to.DisableKeyAvailabilityCheck = false
	}
	if c.NoClient {
		to.ClientFiles = clusterconfig.ClientFiles{}
	}
	return nil
}

// standardCommand is `configure-cli` without a subcommand. It sets which cluster commands without --cluster-id are for. As on AWS,
// it does not connect to an HSM, because scripts call it before they copy the CA certificate.
type standardCommand struct {
	configureCommand
	LogLevel    string `enum:",error,warn,info,debug,trace" default:"" placeholder:"LEVEL" help:"Ignored: cloudhsm-cli writes no log. Accepted for scripts that were written for AWS."`
	LogRotation string `placeholder:"INTERVAL" help:"Ignored."`
	LogFile     string `placeholder:"FILE" help:"Ignored."`
	LogType     string `enum:",term,file" default:"" placeholder:"TYPE" help:"Ignored."`
	RetryMode   string `name:"default-retry-mode" placeholder:"MODE" help:"Ignored."`
}

func (c *standardCommand) run(ctx context.Context, s *session) (any, error) {
	where, err := clusters.FindPlaces(s.env.Getenv)
	if err != nil {
		return nil, err
	}
	_, kept, err := where.Read()
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(s.options.Address, func(address string) bool { return !isIP(address) }) {
		return nil, failure("--address needs IP addresses of HSMs, such as 10.0.1.12")
	}
	if s.options.ClusterID != "" {
		if _, err := where.Load(s.options.ClusterID); err != nil { // not the form of an ID
			return nil, err
		}
	}
	if s.options.ClusterID != "" || len(s.options.Address) > 0 {
		if kept.ClusterID != s.options.ClusterID {
			kept.ClusterCertificate = ""
		}
		kept.ClusterID, kept.Addresses, kept.Machines = s.options.ClusterID, s.options.Address, nil
	}
	kept.DisableKeyAvailabilityCheck = kept.DisableKeyAvailabilityCheck || s.options.DisableKeyAvailabilityCheck
	if err := c.apply(&kept.Config, s.options); err != nil {
		return nil, err
	}
	if kept.ClientFiles, err = s.options.choice().ClientOr(kept.ClientFiles); err != nil {
		return nil, err
	}
	if s.options.HsmCaCert != "" {
		if _, err := clusters.ReadCA(s.options.HsmCaCert); err != nil {
			return nil, err
		}
		if kept.HsmCaCert, err = filepath.Abs(s.options.HsmCaCert); err != nil {
			return nil, err
		}
	}
	if s.options.ClusterID != "" && len(s.options.Address) == 0 && len(c.Machines) == 0 {
		kept.Addresses, kept.ClusterCertificate, err = clusters.ActiveHsms(ctx, kept.Config, clusters.At(c.Endpoint))
		if errors.Is(err, textUnreachable) {
			return nil, failf("Cluster %s has no active HSM: create one with aws cloudhsmv2 create-hsm", kept.ClusterID)
		}
		if err != nil {
			return nil, err
		}
	} else {
		clusters.Pin(ctx, &kept.Config, clusters.At(c.Endpoint))
	}
	if err := where.SaveStandard(kept); err != nil {
		return nil, err
	}
	return c.saved(), nil
}

// isIP reports whether an address is an IP address, perhaps with a port.
func isIP(address string) bool {
	_, err := netip.ParseAddr(address)
	_, errWithPort := netip.ParseAddrPort(address)
	return err == nil || errWithPort == nil
}

// removeCommand is `configure-cli remove-cluster`.
type removeCommand struct{}

func (*removeCommand) needsNoHsm() {}

func (*removeCommand) run(_ context.Context, s *session) (any, error) {
	id := s.options.ClusterID
	if id == "" {
		return nil, failure("Specify the cluster with --cluster-id ID")
	}
	where, err := clusters.FindPlaces(s.env.Getenv)
	if err != nil {
		return nil, err
	}
	found, err := where.Remove(id)
	if err == nil && !found {
		err = failf("Cluster %s is not configured", id)
	}
	return messageAnswer{"Configuration removed"}, err
}
