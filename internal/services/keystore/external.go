package keystore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/xks"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/services/keystore/connection"
)

// CreateCustomKeyStore and UpdateCustomKeyStore for external key stores. Both ask the proxy before they change anything. No transaction waits for
// a proxy, so they check the records before that call, and again in the transaction.

// proxyMembers are the members that both requests have for external key stores.
type proxyMembers struct {
	connectivity                   types.XksProxyConnectivityType
	endpoint, path, service, owner *string
	credential                     *types.XksProxyAuthenticationCredentialType
}

func membersOfCreate(in *kms.CreateCustomKeyStoreInput) proxyMembers {
	return proxyMembers{
		in.XksProxyConnectivity, in.XksProxyUriEndpoint, in.XksProxyUriPath,
		in.XksProxyVpcEndpointServiceName, in.XksProxyVpcEndpointServiceOwner, in.XksProxyAuthenticationCredential,
	}
}

func membersOfUpdate(in *kms.UpdateCustomKeyStoreInput) proxyMembers {
	return proxyMembers{
		in.XksProxyConnectivity, in.XksProxyUriEndpoint, in.XksProxyUriPath,
		in.XksProxyVpcEndpointServiceName, in.XksProxyVpcEndpointServiceOwner, in.XksProxyAuthenticationCredential,
	}
}

func (p *proxyMembers) throughVPC() bool {
	return p.connectivity == types.XksProxyConnectivityTypeVpcEndpointService
}

// log adds the members to the event, except for the credential.
func (p *proxyMembers) log(e *audit.Event) {
	e.Request = append(e.Request, audit.Members{
		{Name: "xksProxyConnectivity", Value: operation.Optional(string(p.connectivity))},
		{Name: "xksProxyUriEndpoint", Value: p.endpoint},
		{Name: "xksProxyUriPath", Value: p.path},
		{Name: "xksProxyVpcEndpointServiceName", Value: p.service},
	}...)
}

// check checks the members that depend on each other.
func (p *proxyMembers) check(n *xks.Network) error {
	switch {
	case p.connectivity != "" && p.endpoint == nil:
		return invalid("XksProxyUriEndpoint is required with XksProxyConnectivity.")
	case p.throughVPC() && p.service == nil:
		return invalid("XksProxyVpcEndpointServiceName is required when XksProxyConnectivity is VPC_ENDPOINT_SERVICE.")
	case !p.throughVPC() && (p.service != nil || p.owner != nil):
		return invalid("A VPC endpoint service can be specified only when XksProxyConnectivity is VPC_ENDPOINT_SERVICE.")
	case p.endpoint != nil && !n.Accepts(*p.endpoint):
		return invalid("XksProxyUriEndpoint must have a fully qualified domain name.")
	}
	return nil
}

// apply sets the members that the request has.
func (m *Manager) apply(r *Record, p *proxyMembers, call *operation.Call) (err error) {
	r.Proxy.Endpoint, r.Proxy.Path = cmp.Or(value(p.endpoint), r.Proxy.Endpoint), cmp.Or(value(p.path), r.Proxy.Path)
	r.LastErrorCode = ""
	if p.credential == nil {
		return nil
	}
	r.Proxy.AccessKeyID, r.Proxy.CredentialSet = value(p.credential.AccessKeyId), call.Time.UTC()
	given := secret.FromString(value(p.credential.RawSecretAccessKey))
	defer given.Wipe()
	if r.Password, err = m.sealer.Seal(purposeCredential(r.ID), given.Expose()); err != nil {
		return fmt.Errorf("sealing the proxy credential of %s: %w", r.ID, err)
	}
	return nil
}

// OpenCredential returns the secret access key of an external key store.
func OpenCredential(sealer rootkey.Key, r *Record) (secret.Bytes, error) {
	plain, err := sealer.Open(purposeCredential(r.ID), r.Password)
	if err != nil {
		return secret.Bytes{}, fmt.Errorf("opening the proxy credential of %s: %w", r.ID, err)
	}
	return secret.New(plain), nil
}

// checkUnique checks the name and the URI of r against the other stores of its scope.
func checkUnique(stores []*Record, r *Record) error {
	switch {
	case slices.ContainsFunc(stores, func(o *Record) bool { return o.ID != r.ID && o.Name == r.Name }):
		return errNameInUse
	case slices.ContainsFunc(stores, func(o *Record) bool { return o.ID != r.ID && o.sameURI(r) }):
		return errURIInUse
	}
	return nil
}

func (r *Record) sameURI(as *Record) bool {
	return r.Proxy != nil && strings.EqualFold(r.Proxy.Endpoint, as.Proxy.Endpoint) && r.Proxy.Path == as.Proxy.Path
}

// probeLines is how many failed probes are logged in a second.
const probeLines = 5

// probe asks the proxy of a record that is not stored yet for its health.
func (m *Manager) probe(ctx context.Context, call *operation.Call, r *Record, p *proxyMembers) error {
	if p.throughVPC() {
		return errNoEndpointService // the installation's VPCs have none
	}
	endpoint := m.proxies.Endpoint(r.Proxy.Endpoint)
	defer endpoint.Close()
	client, err := m.clientOf(endpoint, r)
	if err != nil {
		return err
	}
	if _, err = client.Health(ctx, xks.RequestMetadata{Operation: call.Event.Name, RequestID: call.RequestID}); err != nil && m.probeLog.Admit(time.Now()) {
		m.log.Warn("the proxy of an external key store failed its check", r.Scope.LogAttr(), "endpoint", r.Proxy.Endpoint, "request", call.RequestID, "error", err)
	}
	return configurationError(err)
}

func (m *Manager) createExternal(ctx context.Context, call *operation.Call, in *kms.CreateCustomKeyStoreInput) (id string, err error) {
	p := membersOfCreate(in)
	call.Event.Request.Add("customKeyStoreType", in.CustomKeyStoreType)
	p.log(call.Event)
	if in.CloudHsmClusterId != nil || in.KeyStorePassword != nil || in.TrustAnchorCertificate != nil {
		return "", errClusterMembers
	}
	err = cmp.Or(require(
		member{"xksProxyConnectivity", p.connectivity != ""}, member{"xksProxyUriEndpoint", p.endpoint != nil},
		member{"xksProxyUriPath", p.path != nil}, member{"xksProxyAuthenticationCredential", p.credential != nil},
	), p.check(&m.proxies))
	if err != nil {
		return "", err
	}
	fresh := &Record{Scope: call.Scope, ID: newID(), Name: value(in.CustomKeyStoreName), Created: call.Time, State: connection.Initial, Proxy: new(Proxy)}
	if err := m.apply(fresh, &p, call); err != nil {
		return "", err
	}
	stores, err := m.list(ctx, call.Scope)
	if err == nil {
		id, err = m.admitExternal(stores, fresh, &p)
	}
	if err == nil && id == fresh.ID {
		err = m.probe(ctx, call, fresh, &p)
	}
	if err != nil {
		return "", err
	}
	err = m.change(ctx, call.Event, func(tx Tx) (*Record, error) {
		stores, err := tx.KeyStores(call.Scope)
		if err == nil {
			id, err = m.admitExternal(stores, fresh, &p)
		}
		if err != nil {
			return nil, err
		}
		call.Event.Response.Add("customKeyStoreId", id)
		if id != fresh.ID {
			return nil, nil
		}
		return fresh, tx.Insert(fresh)
	})
	return id, err
}

// admitExternal returns the ID of fresh if it may be added to the stores, or that of a DISCONNECTED store that the same request has created.
func (m *Manager) admitExternal(stores []*Record, fresh *Record, p *proxyMembers) (id string, err error) {
	for _, r := range stores {
		if r.State != connection.Disconnected || r.Name != fresh.Name || !r.sameURI(fresh) || r.Proxy.AccessKeyID != fresh.Proxy.AccessKeyID {
			continue
		}
		kept, err := OpenCredential(m.sealer, r)
		same := !p.throughVPC() && kept.Equal(secret.FromString(value(p.credential.RawSecretAccessKey)))
		kept.Wipe()
		if same || err != nil {
			return r.ID, err
		}
	}
	if len(stores) >= m.maximum {
		return "", tooMany(m.maximum, len(stores))
	}
	return fresh.ID, checkUnique(stores, fresh)
}

func (m *Manager) updateExternal(ctx context.Context, call *operation.Call, in *kms.UpdateCustomKeyStoreInput) error {
	p, id := membersOfUpdate(in), value(in.CustomKeyStoreId)
	p.log(call.Event)
	if p.credential != nil {
		call.Event.Request.Add("xksProxyAuthenticationCredential", "HIDDEN")
	}
	if in.CloudHsmClusterId != nil || in.KeyStorePassword != nil {
		return errClusterMembers
	}
	if err := p.check(&m.proxies); err != nil {
		return err
	}
	var name string // before the update
	edit := func(stores []*Record, err error) (*Record, error) {
		i := slices.IndexFunc(stores, func(r *Record) bool { return r.ID == id })
		if i < 0 {
			return nil, cmp.Or(err, error(errNotFound))
		}
		r := stores[i]
		addStoreDetails(call, r)
		if err := p.checkUpdate(r); err != nil {
			return nil, err
		}
		name, r.Name = r.Name, cmp.Or(value(in.NewCustomKeyStoreName), r.Name)
		if err := m.apply(r, &p, call); err != nil {
			return nil, err
		}
		return r, checkUnique(stores, r)
	}
	r, err := edit(m.list(ctx, call.Scope))
	if err == nil {
		err = m.probe(ctx, call, r, &p)
	}
	if err != nil {
		return err
	}
	return m.change(ctx, call.Event, func(tx Tx) (*Record, error) {
		r, err := edit(tx.KeyStores(call.Scope))
		if err != nil {
			return nil, err
		}
		addUpdateDetails(call, r, name, r.ClusterID)
		return r, tx.Update(r)
	})
}

// checkUpdate checks the type and the state of the store.
func (p *proxyMembers) checkUpdate(r *Record) error {
	trigger := connection.Rename
	if p.endpoint != nil {
		trigger = connection.Update
	}
	switch {
	case r.Proxy == nil:
		return invalid("Parameters of an external key store cannot be used with a custom key store of type AWS_CLOUDHSM.")
	case connection.Next(r.State, trigger).Verdict != connection.Accept:
		return invalidState(r, trigger)
	}
	return nil
}
