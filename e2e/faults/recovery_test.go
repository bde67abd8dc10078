//go:build long

package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

const (
	// recoveryTime is how long the installation may take to recover after the last fault of a round.
	recoveryTime = 90 * time.Second
	// retryTime is how long retry repeats a call.
	retryTime = 30 * time.Second
	pollEvery = 200 * time.Millisecond
)

// recoverAndCheck waits until the installation has recovered, with the repairs that an operator would make. Then it checks that nothing
// that was acknowledged is lost.
func (r *run) recoverAndCheck(ctx context.Context, all bool) {
	r.injured.hangs.Wait()
	began := time.Now()
	if problem := r.settle(ctx, recoveryTime); problem != "" {
		r.violation(faultSubject, "%v after the last fault: %s", recoveryTime, problem)
		return
	}
	r.history.add(faultSubject, "all is well after %v", time.Since(began).Round(time.Millisecond))
	r.load.Lock()
	defer r.load.Unlock()
	r.check(ctx, all)
}

// settle repairs the installation until it works. After the time limit it returns the remaining problem.
func (r *run) settle(ctx context.Context, limit time.Duration) (problem string) {
	for began := time.Now(); ; {
		if problem = r.repair(ctx); problem == "" || time.Since(began) > limit {
			return problem
		}
		<-time.After(pollEvery)
	}
}

// check lets all actors compare the installation with what was acknowledged. The load must be paused.
func (r *run) check(ctx context.Context, all bool) {
	for _, a := range r.actors {
		a.check(ctx, all)
	}
	if all && !r.broken() {
		r.checkOrphans(ctx)
	}
}

// repair replaces HSMs whose folders are lost, deletes surplus HSMs and connects the key store. It returns the first problem that
// is left, or "".
func (r *run) repair(ctx context.Context) (problem string) {
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()
	if problem := r.repairCluster(ctx); problem != "" {
		return problem
	}
	if problem := r.repairStore(ctx); problem != "" {
		return problem
	}
	_, err := r.api.Load().kms.CreateKey(ctx, &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &r.store})
	if err != nil {
		return "creating a key in the key store: " + err.Error()
	}
	return ""
}

func (r *run) repairCluster(ctx context.Context) (problem string) {
	c, err := r.describe(ctx)
	if err != nil {
		return "describing the cluster: " + err.Error()
	}
	var problems []string
	if c.State != hsmtypes.ClusterStateActive {
		problems = append(problems, fmt.Sprintf("the cluster is %s %q", c.State, aws.ToString(c.StateMessage)))
	}
	for _, h := range c.Hsms {
		if h.State != hsmtypes.HsmStateActive {
			problems = append(problems, fmt.Sprintf("HSM %s is %s %q", aws.ToString(h.HsmId), h.State, aws.ToString(h.StateMessage)))
		}
	}
	whole := staying(c)
	for _, h := range whole {
		if id := aws.ToString(h.HsmId); r.injured.lost[id] {
			r.deleteHSM(ctx, c, id)
		}
	}
	whole = slices.DeleteFunc(whole, func(h hsmtypes.Hsm) bool { return r.injured.lost[aws.ToString(h.HsmId)] })
	if !enough(whole) {
		r.add(ctx)
		return "HSMs are missing"
	}
	if len(problems) == 0 && len(whole) > r.most && r.remove(ctx, 0, "") {
		return "there are too many HSMs"
	}
	return strings.Join(problems, ", ")
}

func (r *run) keyStore(ctx context.Context) (types.CustomKeyStoresListEntry, error) {
	page, err := r.api.Load().kms.DescribeCustomKeyStores(ctx, &kms.DescribeCustomKeyStoresInput{})
	if err != nil {
		return types.CustomKeyStoresListEntry{}, err
	}
	return page.CustomKeyStores[0], nil
}

func (r *run) repairStore(ctx context.Context) (problem string) {
	store, err := r.keyStore(ctx)
	if err != nil {
		return "describing the key store: " + err.Error()
	}
	switch store.ConnectionState {
	case types.ConnectionStateTypeConnected:
		return ""
	case types.ConnectionStateTypeDisconnected, types.ConnectionStateTypeFailed:
		r.toggleStore(ctx)
	}
	return fmt.Sprintf("the key store is %s: %s", store.ConnectionState, store.ConnectionErrorCode)
}

// retry repeats a call that must succeed soon, because the installation has recovered.
func (r *run) retry(ctx context.Context, subject, what string, call func(context.Context) error) bool {
	for began := time.Now(); ; {
		err := call(ctx)
		if err == nil {
			return true
		}
		if time.Since(began) > retryTime {
			r.violation(subject, "%s: %v", what, err)
			return false
		}
		<-time.After(pollEvery)
	}
}
