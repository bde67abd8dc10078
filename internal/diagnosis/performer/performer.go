// Package performer makes the calls of package diagnosis, and waits for their effects.
// `keyward doctor --fix`, `keyward wait`, repairs and drills use it.
package performer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/diagnosis"
	"keyward/internal/services/network/ec2client"
)

// Performer makes calls in one account and Region.
type Performer struct {
	AWS             aws.Config
	Interval, Limit time.Duration     // of each wait
	Announce        func(goal string) // is called before each wait; may be nil
}

// Do makes a call of an AWS API, and waits for its effect. It returns the ID of the cluster or HSM that the call creates. Operations that
// delete something are missing on purpose.
func (p Performer) Do(ctx context.Context, c diagnosis.Call, variables map[string]string) (created string, err error) {
	input, err := Fill(c, variables)
	if err != nil {
		return "", err
	}
	keys, hsms := kms.NewFromConfig(p.AWS), cloudhsmv2.NewFromConfig(p.AWS)
	store, _ := input["CustomKeyStoreId"].(string)
	switch c.Operation {
	case "EnableKey":
		_, err = send(ctx, keys.EnableKey, input)
	case "CancelKeyDeletion":
		_, err = send(ctx, keys.CancelKeyDeletion, input)
	case "UpdateCustomKeyStore":
		_, err = send(ctx, keys.UpdateCustomKeyStore, input)
	case "DisconnectCustomKeyStore":
		if _, err = send(ctx, keys.DisconnectCustomKeyStore, input); err == nil {
			_, err = p.AwaitStore(ctx, store, kmstypes.ConnectionStateTypeDisconnected)
		}
	case "ConnectCustomKeyStore":
		if _, err = send(ctx, keys.ConnectCustomKeyStore, input); err == nil {
			_, err = p.AwaitStore(ctx, store, kmstypes.ConnectionStateTypeConnected)
		}
	case "RestoreBackup":
		_, err = send(ctx, hsms.RestoreBackup, input)
	case "CreateCluster":
		out, err := send(ctx, hsms.CreateCluster, input)
		if err != nil {
			return "", err
		}
		id := aws.ToString(out.Cluster.ClusterId)
		_, err = p.AwaitCluster(ctx, id, hsmtypes.ClusterStateActive)
		return id, err
	case "CreateHsm":
		out, err := send(ctx, hsms.CreateHsm, input)
		if err != nil {
			return "", err
		}
		id := aws.ToString(out.Hsm.HsmId)
		_, err = p.AwaitHSM(ctx, id, hsmtypes.HsmStateActive)
		return id, err
	case "AuthorizeSecurityGroupIngress", "AuthorizeSecurityGroupEgress", "CreateNetworkAclEntry":
		err = ec2client.New(p.AWS).Call(ctx, c.Operation, parameters(ec2client.Parameters{}, "", input), nil)
	default:
		err = errors.New("keyward cannot make this call; run the step's command")
	}
	return "", err
}

// Fill returns the input of a call with the values of its variables, such as "$NEW". See diagnosis.Call.
func Fill(c diagnosis.Call, variables map[string]string) (input map[string]any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(c.Input))
	decoder.UseNumber()
	if err := decoder.Decode(&input); err != nil {
		return nil, err
	}
	for name, member := range input {
		text, _ := member.(string)
		if text == "$CLUSTER" || text == "$BACKUP" { // the diagnosis after that step has the ID
			return nil, errors.New("this step requires the result of an earlier step")
		}
		if value, ok := variables[text]; ok {
			input[name] = value
		}
	}
	return input, nil
}

// send calls a method of the AWS SDK.
func send[In, Out, Options any](ctx context.Context, method func(context.Context, *In, ...func(*Options)) (*Out, error), input map[string]any) (*Out, error) {
	text, err := json.Marshal(input)
	if err != nil {
		return nil, err
	}
	var in In
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, err
	}
	return method(ctx, &in)
}

// parameters adds a value to the parameters of a call of EC2, whose protocol has a parameter for each member and element.
func parameters(to ec2client.Parameters, path string, value any) ec2client.Parameters {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			if name == "UserIdGroupPairs" { // Amazon EC2 API Reference, IpPermission
				name = "Groups"
			}
			parameters(to, path+"."+name, member)
		}
	case []any:
		for n, element := range v {
			parameters(to, path+"."+strconv.Itoa(n+1), element)
		}
	default:
		to[path[1:]] = fmt.Sprint(v)
	}
	return to
}
