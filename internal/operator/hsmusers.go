package operator

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// ListHsmUsersInput names a cluster.
type ListHsmUsersInput struct{ ClusterId *string }

// ListHsmUsersOutput has the users of a cluster's HSMs in the order of their creation, and what the HSMs require besides passwords.
type ListHsmUsersOutput struct {
	Users            []HsmUser
	QuorumValues     QuorumValues
	TrustAnchors     []TrustAnchor
	MtlsEnforced     bool
	KeysWithoutSpare []diagnosis.KeyQuorum // their quorums need all their approvers
}

// QuorumValues say how many administrators must approve the commands of each service. 1 means that no approval is needed.
type QuorumValues struct{ User, Quorum, Cluster int }

// TrustAnchor is a trust anchor for client certificates.
type TrustAnchor struct {
	Reference   string // "0x01"
	Certificate string // PEM
}

// HsmUser is a user of all HSMs of a cluster.
type HsmUser struct {
	Username *string
	Role     *string  // "admin" or "crypto-user"
	Locked   *string  // as `user list` shows it: "true", "false" or "inconsistent"
	LockedOn []string // the HSMs on which too many wrong passwords locked the user out
	Mfa      bool
	Approves bool // the user has registered a public key for approvals
}

// usersTime bounds the reading of the users. Clients need up to this time to find an HSM that answers.
const usersTime = 10 * time.Second

// onCluster makes the row ask for permission on the cluster that the input names by its member ClusterId.
func (s *HSMService) onCluster(row operation.Row) operation.Row {
	return row.WithResources(func(ctx context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
		id := reflect.ValueOf(in).Elem().FieldByName("ClusterId").Interface().(*string)
		cluster, err := s.Clusters.Cluster(ctx, c.Scope, *id)
		if errors.Is(err, fault.ErrNotFound) {
			return []operation.Resource{{ARN: "*"}}, nil // unauthorized callers must not learn that it does not exist
		}
		if err != nil {
			return nil, err
		}
		return []operation.Resource{resourceOf(cluster)}, nil
	})
}

// runningCluster returns a cluster with an active HSM, and notes it in the call's event. need says what that HSM should do.
func (s *HSMService) runningCluster(ctx context.Context, c *operation.Call, id, need string) (*cloudhsm.Cluster, error) {
	cluster, err := s.Clusters.Cluster(ctx, c.Scope, id)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, fault.New("NotFoundException", "Cluster %s does not exist.", id)
	}
	if err != nil {
		return nil, err
	}
	c.AddResource("AWS::CloudHSM::Cluster", cluster.ARN())
	if len(cluster.ActiveHsms()) == 0 {
		return nil, fault.New("ConflictException", "Cluster %s has no active HSM to %s.", cluster.ID, need)
	}
	return cluster, nil
}

// Admin returns the name of the admin as whom a command should log in.
func (o *ListHsmUsersOutput) Admin() string {
	users := operation.Each(o.Users, func(u HsmUser) diagnosis.User {
		return diagnosis.User{Name: *u.Username, Role: *u.Role, Locked: *u.Locked, MFA: u.Mfa, Coverage: "full"}
	})
	return diagnosis.ChooseAdmin(users).Name
}

// listHsmUsers lists the users of a cluster's HSMs. The HSMs need no login for that.
func (s *HSMService) listHsmUsers(ctx context.Context, c *operation.Call, in *ListHsmUsersInput) (*ListHsmUsersOutput, error) {
	cluster, err := s.runningCluster(ctx, c, *in.ClusterId, "list its users")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, usersTime)
	defer cancel()
	out, err := s.usersOf(ctx, cluster)
	if err != nil {
		return nil, hsmFault(err, "The HSMs in cluster %s are not responding. See the cluster's StateMessage for the cause.", cluster.ID)
	}
	return out, nil
}

// usersOf asks the HSMs of a cluster for their users and rules.
func (s *HSMService) usersOf(ctx context.Context, cluster *cloudhsm.Cluster) (out *ListHsmUsersOutput, err error) {
	client, err := s.connect(ctx, cluster)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	found, err := client.Users(ctx)
	if err != nil {
		return nil, err
	}
	quorum, err := client.Quorum(ctx)
	if err != nil {
		return nil, err
	}
	mtls, err := client.MTLS(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := client.KeyApprovers(ctx)
	if err != nil {
		return nil, err
	}
	out = &ListHsmUsersOutput{
		Users: []HsmUser{}, TrustAnchors: []TrustAnchor{}, MtlsEnforced: mtls.Enforced,
		QuorumValues: QuorumValues{quorum.Values[hsmproto.ServiceUser], quorum.Values[hsmproto.ServiceQuorum], quorum.Values[hsmproto.ServiceCluster]},
	}
	for _, u := range found.Users {
		out.Users = append(out.Users, HsmUser{
			Username: aws.String(u.Name), Role: aws.String(string(u.Role)), Locked: aws.String(found.Locked(u)), LockedOn: append([]string{}, u.LockedOn...),
			Mfa: slices.Contains(quorum.MFA, u.Name), Approves: slices.Contains(quorum.Registered, u.Name),
		})
	}
	for _, k := range keys {
		if len(k.Users) <= k.Quorum {
			key := diagnosis.KeyQuorum{Key: fmt.Sprintf("0x%016x", k.Reference), Owner: k.Owner, Value: k.Quorum, Approvers: k.Users}
			out.KeysWithoutSpare = append(out.KeysWithoutSpare, key)
		}
	}
	for _, a := range mtls.Anchors {
		certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Chain[0]})
		out.TrustAnchors = append(out.TrustAnchors, TrustAnchor{fmt.Sprintf("0x%02x", a.Reference), string(certificate)})
	}
	return out, nil
}

// connect connects to the active HSMs of a cluster.
func (s *HSMService) connect(ctx context.Context, cluster *cloudhsm.Cluster) (*hsmclient.Cluster, error) {
	book := s.HSMs.Addresses()
	client, err := hsmclient.New(hsmclient.Config{
		TrustAnchor: []byte(cluster.TrustAnchor), ClusterCertificate: []byte(cluster.ClusterCertificate),
		Supervisor: func(address string) string { return book.SupervisorAt(cluster.ID, address) },
		Addresses: func(context.Context) (ips []string, _ error) {
			for _, h := range cluster.ActiveHsms() {
				ips = append(ips, h.EniIP)
			}
			return ips, nil
		},
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return book.DialIn(ctx, cluster.ID, address)
		},
		ClientCertificate: book.ClientCertificate, Log: s.Log,
	})
	if err != nil {
		return nil, err
	}
	if err := client.Connect(ctx); err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return client, nil
}
