package clusters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/operator"
)

// directory connects to HSMs by their addresses in the VPC, which this machine may not have. The control plane knows where the
// HSMs really listen.
type directory struct {
	config clusterconfig.Config

	mu      sync.Mutex // guards the fields below
	asked   time.Time
	entries []addressbook.Entry
	common  string // supervisor of HSMs without an entry
}

// maxDirectoryAge is how long an answer of the control plane is used. Restarted HSMs may have other addresses.
const maxDirectoryAge = 2 * time.Second

// dial implements hsmclient.Config.Dial.
func (d *directory) dial(ctx context.Context, _, address string) (net.Conn, error) {
	entries, err := d.current(ctx)
	if err != nil {
		return nil, fmt.Errorf("calling the CloudHSM API: %w", err)
	}
	return addressbook.Dial(ctx, entries, d.config.ClusterID, address)
}

// current returns entries that are not older than maxDirectoryAge. If the control plane is known, it must answer. Without it, an
// address could belong to an HSM of another installation, for example if this one is a copy.
func (d *directory) current(ctx context.Context) ([]addressbook.Entry, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.asked) > maxDirectoryAge {
		if err := d.ask(ctx); err != nil {
			return nil, err
		}
		d.asked = time.Now()
	}
	return d.entries, nil
}

// supervisorName implements hsmclient.Config.Supervisor.
func (d *directory) supervisor(address string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return cmp.Or(addressbook.SupervisorAt(d.entries, d.config.ClusterID, address), d.common)
}

// ask updates the directory. It leaves the directory empty if the endpoint or the caller's credentials are not known, or if
// the control plane refuses them. Addresses are then used as they are.
func (d *directory) ask(ctx context.Context) error {
	d.entries, d.common = nil, ""
	client, err := newControlPlane(ctx, d.config)
	if errors.Is(err, ErrNoEndpoint) {
		return nil
	}
	if err != nil {
		return err
	}
	o := client.Options()
	if o.Credentials == nil {
		return nil
	}
	if _, err := o.Credentials.Retrieve(ctx); err != nil {
		return nil //nolint:nilerr // as above
	}
	if o.Region == "" {
		o.Region = "us-east-1" // the answer is the same for all Regions
	}
	entries, common, err := Listeners(ctx, aws.Config{BaseEndpoint: o.BaseEndpoint, Region: o.Region, Credentials: o.Credentials, HTTPClient: o.HTTPClient})
	if _, refused := errors.AsType[smithy.APIError](err); refused {
		return nil
	}
	if err != nil {
		return err
	}
	d.entries, d.common = entries, common
	return nil
}

// Listeners asks an installation where its HSMs listen. common is the supervisor of HSMs without an entry, if all have the same.
func Listeners(ctx context.Context, installation aws.Config) (entries []addressbook.Entry, common string, err error) {
	var out operator.GetHsmAddressesOutput
	if err := operatorclient.New(installation).Call(ctx, "GetHsmAddresses", &operator.GetHsmAddressesInput{}, &out); err != nil {
		return nil, "", err
	}
	common = aws.ToString(out.Supervisor)
	for _, h := range out.Hsms {
		entries = append(entries, addressbook.Entry{
			HsmID: aws.ToString(h.HsmId), ClusterID: aws.ToString(h.ClusterId), IP: aws.ToString(h.EniIp),
			Listens:    map[int]string{hsmproto.ClientPort: aws.ToString(h.Address)},
			Supervisor: aws.ToString(h.Supervisor),
		})
	}
	return entries, common, nil
}
