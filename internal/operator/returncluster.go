package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/fault"
	"keyward/internal/base/terminal"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

// discardWait is longer than the interval in which the responsible node looks for due work.
const discardWait = 75 * time.Second

const (
	errDiscarding life.Obstacle = "KMS is still deleting its key material from the cluster; repeat the command later"
	errNoHsmLogin life.Obstacle = "its key material needs the password of an HSM admin; repeat the command in a terminal, " +
		"or add --password-file FILE"
)

// returnCluster is the cluster to which a call of ReturnKeys returns key material.
type returnCluster struct {
	*cloudhsm.Cluster
	unusable life.Obstacle // for all keys

	lost    map[string]cloudhsm.LostKey // by KMS key ID: the key material that the cluster lacks
	noLogin life.Obstacle               // why that key material cannot be inserted, or ""

	admin  *hsmclient.Cluster // nil without a login
	ticket []byte
}

// openCluster compares the cluster with the file, and logs in before any key is stored.
func (r *keyReturn) openCluster(ctx context.Context, in *ReturnKeysInput) (*returnCluster, error) {
	c, err := r.compareCluster(ctx)
	if err != nil || len(c.lost) == 0 || r.dryRun {
		return c, err
	}
	if in.Username == nil || in.Password == nil {
		c.noLogin = errNoHsmLogin
		return c, nil
	}

	c.admin, err = r.hsms.logInAsAdmin(ctx, c.Cluster, *in.Username, *in.Password, aws.ToBool(in.KeepLastAttempt))
	if failed, ok := fault.As(err); ok {
		c.noLogin = life.Obstacle(failed.Message)
		r.call.Event.Additional.Add("hsmLoginError", failed.Code)
		return c, nil
	}
	if err != nil {
		return nil, err
	}

	if c.ticket, err = c.admin.Ticket(ctx); err != nil {
		c.close(ctx)
		return nil, hsmFault(err, "The HSMs in cluster %s are not responding.", c.ID)
	}
	return c, nil
}

func (r *keyReturn) compareCluster(ctx context.Context) (*returnCluster, error) {
	var (
		refs    []keys.KeyRef
		kmsKeys []cloudhsm.KmsKey
		inFile  []hsmproto.ManifestKey
	)
	for _, saved := range r.request.Keys {
		k := saved.Key
		refs = append(refs, k.Ref())
		kmsKeys = append(kmsKeys, cloudhsm.KmsKey{Scope: k.Scope, ID: k.ID, BackingKeyID: k.Material.BackingKeyID})
		if saved.BackingKey != nil {
			inFile = append(inFile, *saved.BackingKey)
		}
	}

	cluster, err := r.clusterOfKey(ctx, r.request.Keys[0].Key)
	if err == nil {
		waiting, cancel := context.WithTimeout(ctx, discardWait)
		defer cancel()
		err = r.Keys.Life.AwaitDiscards(waiting, refs)
	}
	if err != nil {
		failed, err := asProblem(err)
		return &returnCluster{unusable: life.Obstacle(failed.Problem)}, err
	}
	r.call.AddResource("AWS::CloudHSM::Cluster", cluster.ARN())

	cluster = r.Clusters.AwaitStart(ctx, cluster)
	lost, unreadable := r.Clusters.CompareWithFile(ctx, cluster, kmsKeys, inFile)
	if unreadable != nil {
		problem := fmt.Sprintf("the HSMs of %s cannot be used; run keyward doctor (%v)", cluster.ID, unreadable)
		return &returnCluster{unusable: life.Obstacle(problem)}, nil
	}

	c := &returnCluster{Cluster: cluster, lost: make(map[string]cloudhsm.LostKey)}
	for _, k := range lost {
		c.lost[k.KmsKey] = k
	}
	return c, nil
}

func (r *keyReturn) clusterOfKey(ctx context.Context, k *keys.Key) (*cloudhsm.Cluster, error) {
	id, err := r.Stores.ClusterOf(ctx, k)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, life.ErrNoKeyStore
	}
	if err != nil {
		return nil, err
	}

	cluster, err := r.Clusters.Cluster(ctx, k.Scope, id)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, life.Obstacle("the cluster of its key store does not exist; run keyward doctor")
	}
	return cluster, err
}

func (c *returnCluster) close(ctx context.Context) {
	if c.admin != nil {
		_ = c.admin.Logout(ctx) // closing the connections also ends the login
		_ = c.admin.Close()
	}
}

// obstacle returns why a key's material cannot be in the cluster after this call, or "". c may be nil.
func (c *returnCluster) obstacle(k *keys.Key) life.Obstacle {
	if c == nil {
		return ""
	}

	switch lost, isLost := c.lost[k.ID]; {
	case !isLost:
		return c.unusable
	case lost.Problem != "" && lost.Hash == "":
		return life.Obstacle("the backup file lacks its key material; try another file, or first run: " +
			terminal.Command("keyward", "admin", "restore-keys", "--cluster", c.ID, "--label", k.ARN()))
	case lost.Problem != "":
		return life.Obstacle(lost.Problem)
	default:
		return c.noLogin
	}
}

// returnMaterial inserts the key material of a stored key, if the cluster lacks it.
func (r *keyReturn) returnMaterial(ctx context.Context, saved *SavedKey, result *ReturnedKey) error {
	c := r.cluster
	if result.Problem = string(c.obstacle(saved.Key)); result.Problem != "" {
		return nil
	}
	if _, result.NeedsHsmLogin = c.lost[saved.Key.ID]; !result.NeedsHsmLogin || r.dryRun {
		return nil
	}

	record, err := saved.Parcel.For(c.ticket)
	if err != nil {
		return err
	}
	if refused := cloudhsm.InsertRecord(ctx, c.admin, record); refused != nil {
		result.NeedsHsmLogin = false
		result.Problem = "the HSMs did not accept its key material; repeat the command (" + refused.Error() + ")"
		return nil
	}

	event := r.event(saved, saved.Key, []string{"material in " + c.ID})
	return r.Keys.Life.Store.Change(ctx, event, func(keys.Tx) error { return nil })
}

// finishCluster makes the key store notice the key material, or says which login the next call needs.
func (r *keyReturn) finishCluster(ctx context.Context, out *ReturnKeysOutput) error {
	c := r.cluster

	switch {
	case c.unusable != "":
	case !r.dryRun:
		out.HsmLoginFailed = c.noLogin != ""
		if err := r.hsms.Restored(ctx, c.ID); err != nil {
			r.Log.Warn("returned keys stay unavailable until the next inventory", "cluster", c.ID, c.Scope.LogAttr(), "error", err)
		}
	case slices.ContainsFunc(out.Keys, func(k ReturnedKey) bool { return k.NeedsHsmLogin }):
		users, err := r.hsms.usersOf(ctx, c.Cluster)
		if err != nil {
			return hsmFault(err, "The HSMs in cluster %s are not responding.", c.ID)
		}
		out.HsmLogin = &HsmLogin{ClusterID: c.ID, TrustAnchor: c.TrustAnchor, Admin: users.Admin()}
	}
	return nil
}
