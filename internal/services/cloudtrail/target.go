package cloudtrail

import (
	"bytes"
	"iter"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"keyward/internal/base/arn"
)

// A target is a resource that a change was done to, or would have been. Like AWS, keyward derives targets from a record's members, because most
// records have no list of resources. Only LookupEvents' answer has one.
type target struct {
	kind  string    // the ResourceType; empty in a search for a name of any type
	name  string    // or ID; without the path of an IAM resource
	owner arn.Scope // empty in a search for a name
	text  string    // as in the record; empty if the record's resources have the target
}

// Types of resources. Those of key stores, HSMs and the service keyward are not AWS's.
const (
	userType      = "AWS::IAM::User"
	roleType      = "AWS::IAM::Role"
	groupType     = "AWS::IAM::Group"
	policyType    = "AWS::IAM::Policy"
	profileType   = "AWS::IAM::InstanceProfile"
	providerType  = "AWS::IAM::OIDCProvider"
	accessKeyType = "AWS::IAM::AccessKey"
	keyType       = "AWS::KMS::Key" // also of aliases, as in AWS's records
	keyStoreType  = "AWS::KMS::CustomKeyStore"
	trailType     = "AWS::CloudTrail::Trail"
	personType    = "Keyward::Person"
	byForm        = "" // the type follows from the ARN or ID
)

// typesInARNs has the types by service and the first word of the resource.
var typesInARNs = map[string]string{
	"iam:user": userType, "iam:root": userType, "iam:role": roleType, "iam:group": groupType, "iam:policy": policyType,
	"iam:instance-profile": profileType, "iam:oidc-provider": providerType, "kms:key": keyType, "kms:alias": keyType, "cloudtrail:trail": trailType,
	"cloudhsm:cluster": "AWS::CloudHSM::Cluster", "cloudhsm:backup": "AWS::CloudHSM::Backup",
	"ec2:vpc": "AWS::EC2::VPC", "ec2:subnet": "AWS::EC2::Subnet", "ec2:network-acl": "AWS::EC2::NetworkAcl", "ec2:network-interface": "AWS::EC2::NetworkInterface",
	"ec2:security-group": "AWS::EC2::SecurityGroup", "ec2:security-group-rule": "AWS::EC2::SecurityGroupRule",
}

// typesOfIDs has the types by the prefixes of IDs.
var typesOfIDs = map[string]string{
	"cluster": typesInARNs["cloudhsm:cluster"], "backup": typesInARNs["cloudhsm:backup"], "hsm": "AWS::CloudHSM::Hsm",
	"vpc": typesInARNs["ec2:vpc"], "subnet": typesInARNs["ec2:subnet"], "acl": typesInARNs["ec2:network-acl"], "eni": typesInARNs["ec2:network-interface"],
	"sg": typesInARNs["ec2:security-group"], "sgr": typesInARNs["ec2:security-group-rule"],
	"p": "AWS::Organizations::Policy", "r": "AWS::Organizations::Root",
}

const keywardSource = "keyward.internal"

// targetMembers has, by event source, the members that name targets, with their types. If a request names a target only indirectly, the
// operation adds one of these members to the event's additional data. TestEveryChangeNamesItsTargets in package server covers all operations.
var targetMembers = map[string]map[string]string{
	"iam.amazonaws.com": {
		"userName": userType, "newUserName": userType, "userArn": userType, "roleName": roleType, "groupName": groupType, "newGroupName": groupType,
		"policyName": policyType, "policyArn": policyType, "permissionsBoundary": policyType, "instanceProfileName": profileType,
		"url": providerType, "openIDConnectProviderArn": providerType, "accessKeyId": accessKeyType, "accountAlias": "AWS::IAM::AccountAlias",
	},
	"kms.amazonaws.com": {"keyId": keyType, "targetKeyId": keyType, "previousKeyId": keyType, "aliasName": keyType},
	"cloudhsm.amazonaws.com": {
		"clusterId": byForm, "hsmId": byForm, "backupId": byForm, "sourceBackupId": byForm, "resourceId": byForm, "resourceArn": byForm,
		"subnetIds": byForm, "eniId": byForm,
	},
	"ec2.amazonaws.com": {
		"vpcId": byForm, "subnetId": byForm, "groupId": byForm, "securityGroupId": byForm, "securityGroupRuleId": byForm, "networkInterfaceId": byForm,
		"networkAclId": byForm, "previousNetworkAclId": byForm, "resourceId": byForm,
	},
	"organizations.amazonaws.com": {
		"accountId": "Keyward::Account", "policyId": byForm, "targetId": byForm, "resourceId": byForm, "rootId": byForm,
	},
	"signin.amazonaws.com": {"person": personType, "signInId": "Keyward::SignIn"},
	keywardSource: {
		"userName": userType, "userArn": userType, "accessKeyId": accessKeyType, "roleName": roleType, "providerId": providerType, "issuer": providerType,
		"person": personType, "keyId": keyType, "keyIds": keyType, "restoredKeys": byForm, "clusterId": byForm, "clusterIds": byForm, "hsmId": byForm,
		"backupId": byForm, "backupIds": byForm, "accountId": "Keyward::Account", "machine": "Keyward::Machine", "deletedAccessKeyIds": accessKeyType,
		"keyArn": keyType, "customKeyStoreId": keyStoreType, "customKeyStoreName": keyStoreType,
	},
}

// keyStoreMembers are the targetMembers of KMS's operations on key stores. A change of a key is no change of its store.
var keyStoreMembers = map[string]string{
	"customKeyStoreId": keyStoreType, "customKeyStoreName": keyStoreType, "newCustomKeyStoreName": keyStoreType, "previousCustomKeyStoreName": keyStoreType,
	"clusterId": byForm, "previousClusterId": byForm,
}

// maxAttempted limits the targets of a failed call, whose request can list thousands of invented IDs.
const maxAttempted = 100

// targetsOf returns the targets of a change, each once.
func targetsOf(f *facts) (all []target) {
	seen := map[[2]string]bool{}
	add := func(t target) {
		if key := [2]string{t.kind, t.folded(t.name)}; t.kind != "" && t.name != "" && !seen[key] && (f.errorCode == "" || len(all) < maxAttempted) {
			all, seen[key] = append(all, t), true
		}
	}
	for _, r := range f.resources {
		t := readTarget(r.Type, r.ARN, f.scope)
		t.text = ""
		add(t)
	}
	members := targetMembers[f.eventSource]
	if strings.HasSuffix(f.eventName, "CustomKeyStore") {
		members = keyStoreMembers
	}
	for member, text := range texts(f.subject) {
		inline := member == "policyName" && f.eventName != "CreatePolicy" // such a policy is a part of its user, group or role
		if kind, ok := members[member]; ok && !inline {
			add(readTarget(kind, text, f.scope))
		}
	}
	switch {
	case f.eventSource != keywardSource:
	case f.eventName == "DeliverTrail":
		add(readTarget(trailType, trailARN(f.scope), f.scope))
	case f.eventName == "RecoverAccess":
		add(readTarget(userType, arn.Root(f.scope.Account), f.scope))
	case f.eventName == "BackUpClusters" || len(all) == 0:
		add(readTarget("Keyward::Installation", "installation", f.scope))
	}
	return all
}

// texts yields the strings in a sequence of JSON values, each with the name of its member. It leaves out objects below the second level,
// where callers choose the names, as in an encryption context.
func texts(values []byte) iter.Seq2[string, string] {
	return func(yield func(member, text string) bool) {
		d := jsontext.NewDecoder(bytes.NewBuffer(values), jsontext.AllowDuplicateNames(true))
		member := ""
		for token, err := d.ReadToken(); err == nil; token, err = d.ReadToken() {
			parent, n := d.StackIndex(d.StackDepth())
			switch {
			case token.Kind() != '"' || d.StackDepth() > 2:
			case parent == '{' && n%2 == 1:
				member = token.String()
			case !yield(member, token.String()):
				return
			}
		}
	}
}

// readTarget returns the resource of a type that a name, ID or ARN in a scope's trail stands for.
func readTarget(kind, text string, scope arn.Scope) target {
	if t, ok := targetOfARN(text); ok && (kind == byForm || kind == t.kind) {
		return t
	}
	t := target{kind, text, scope, text}
	prefix, _, _ := strings.Cut(text, "-")
	switch _, address, isURL := strings.Cut(text, "://"); {
	case kind == providerType && isURL:
		t.name = address
	case kind == byForm && arn.IsAccount(text):
		t.kind = "Keyward::Account"
	case kind == byForm && typesOfIDs[prefix] == "" && isID([]byte(text)):
		t.kind = keyType
	case kind == byForm:
		t.kind = typesOfIDs[prefix]
	}
	return t
}

func targetOfARN(text string) (t target, ok bool) {
	a, err := arn.Parse(text)
	first, rest, _ := strings.Cut(a.Resource, "/")
	t = target{typesInARNs[a.Service+":"+first], a.Resource[strings.LastIndexByte(a.Resource, '/')+1:], a.Scope(), text}
	switch first {
	case "alias":
		t.name = a.Resource
	case "oidc-provider":
		t.name = rest
	}
	return t, err == nil && t.kind != ""
}

// wanted returns the target that a lookup by ResourceName searches.
func wanted(value string) target {
	if t, ok := targetOfARN(value); ok {
		return t
	}
	return target{name: value}
}

// folded returns a name in lower case if the target's type ignores case: a call for the user CAROL changes the user carol.
func (t target) folded(name string) string {
	if strings.HasPrefix(t.kind, "AWS::IAM::") || t.kind == personType {
		return strings.ToLower(name)
	}
	return name
}

// finds reports whether a search for t finds the target of a record.
func (t target) finds(u target) bool {
	return u.folded(t.name) == u.folded(u.name) && (t.kind == "" || t.kind == u.kind) &&
		(t.owner.Account == "" || t.owner.Account == u.owner.Account) && (t.owner.Region == "" || t.owner.Region == u.owner.Region)
}

// targeted is the attribute by which segments with a target of this name or type are found.
func targeted(text string) attribute { return attribute{"keyward:Target", strings.ToLower(text)} }
