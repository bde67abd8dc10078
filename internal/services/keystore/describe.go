package keystore

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/services/keystore/connection"
)

// defaultLimit is the default Limit of DescribeCustomKeyStores. AWS does not document one.
const defaultLimit = 100

// describeCustomKeyStores returns all stores in order of creation, or the one with the requested ID or name.
func (m *Manager) describeCustomKeyStores(ctx context.Context, call *operation.Call, in *kms.DescribeCustomKeyStoresInput) (*kms.DescribeCustomKeyStoresOutput, error) {
	if in.CustomKeyStoreId != nil && in.CustomKeyStoreName != nil {
		return nil, invalid("CustomKeyStoreId and CustomKeyStoreName cannot both be specified.")
	}
	after, err := parseMarker(in.Marker)
	if err != nil {
		return nil, err
	}
	stores, err := m.list(ctx, call.Scope)
	if in.CustomKeyStoreId != nil || in.CustomKeyStoreName != nil {
		out, notFound := findStore(stores, in)
		if notFound != nil {
			return nil, cmp.Or(err, notFound) // it may be a corrupted one
		}
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	limit := defaultLimit
	if in.Limit != nil {
		limit = int(*in.Limit)
	}
	out := &kms.DescribeCustomKeyStoresOutput{CustomKeyStores: []types.CustomKeyStoresListEntry{}}
	var last position
	for _, r := range stores {
		switch {
		case !after.before(r):
		case len(out.CustomKeyStores) == limit:
			marker := last.marker()
			out.NextMarker, out.Truncated = &marker, true
			return out, nil
		default:
			out.CustomKeyStores = append(out.CustomKeyStores, listEntry(r))
			last = position{r.Created.UnixMilli(), r.ID}
		}
	}
	return out, nil
}

// list returns the stores of a scope. It waits for changes that are committed but not published yet, so that the keys
// of a store are usable as soon as a client sees it CONNECTED.
func (m *Manager) list(ctx context.Context, scope arn.Scope) ([]*Record, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.store.KeyStores(ctx, scope)
}

// findStore returns the store with the requested ID or name.
func findStore(stores []*Record, in *kms.DescribeCustomKeyStoresInput) (*kms.DescribeCustomKeyStoresOutput, error) {
	for _, r := range stores {
		if r.ID == value(in.CustomKeyStoreId) || r.Name == value(in.CustomKeyStoreName) {
			return &kms.DescribeCustomKeyStoresOutput{CustomKeyStores: []types.CustomKeyStoresListEntry{listEntry(r)}}, nil
		}
	}
	return nil, errNotFound
}

func listEntry(r *Record) types.CustomKeyStoresListEntry {
	e := types.CustomKeyStoresListEntry{
		CustomKeyStoreId:   &r.ID,
		CustomKeyStoreName: &r.Name,
		CustomKeyStoreType: r.Type(),
		ConnectionState:    r.State,
		CreationDate:       &r.Created,
	}
	if p := r.Proxy; p != nil {
		e.XksProxyConfiguration = &types.XksProxyConfigurationType{
			AccessKeyId: &p.AccessKeyID, Connectivity: types.XksProxyConnectivityTypePublicEndpoint, UriEndpoint: &p.Endpoint, UriPath: &p.Path,
		}
	} else {
		e.CloudHsmClusterId, e.TrustAnchorCertificate = &r.ClusterID, &r.TrustAnchor
	}
	if r.State == connection.Failed {
		e.ConnectionErrorCode = r.ErrorCode
	}
	return e
}

// position is a position in the order of creation. It remains valid if the store is deleted.
type position struct {
	created int64 // milliseconds since 1970
	id      string
}

func (p position) before(r *Record) bool {
	return cmp.Or(cmp.Compare(p.created, r.Created.UnixMilli()), strings.Compare(p.id, r.ID)) < 0
}

func (p position) marker() string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "1:%d:%s", p.created, p.id))
}

var markerForm = regexp.MustCompile(`^1:(\d{1,15}):(cks-[0-9a-f]{17})$`)

// parseMarker returns the position of a marker. Without a marker it is before the first store.
func parseMarker(marker *string) (position, error) {
	if marker == nil {
		return position{created: time.Time{}.UnixMilli()}, nil
	}
	text, err := base64.RawURLEncoding.Strict().DecodeString(*marker)
	if err != nil {
		return position{}, errMarker
	}
	parts := markerForm.FindSubmatch(text)
	if parts == nil {
		return position{}, errMarker
	}
	created, _ := strconv.ParseInt(string(parts[1]), 10, 64) // it has at most 15 digits
	return position{created, string(parts[2])}, nil
}
