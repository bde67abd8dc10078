package policy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/base/usertext"
)

// valueType is the type of a condition key's values.
type valueType struct {
	form string // for messages
	// valid reports whether a request can have the value. It is nil for texts that people choose, such as the values of tags.
	valid func(value string) bool
}

var (
	chosenText  = valueType{form: "a string"}
	nameType    = valueType{"a string without spaces", func(v string) bool { return !strings.ContainsFunc(v, isBlank) }}
	boolType    = valueType{"true or false", func(v string) bool { return v == "true" || v == "false" }}
	numberType  = valueType{"a number", func(v string) bool { _, ok := number(v); return ok }}
	dateType    = valueType{"a date such as 2026-12-31T00:00:00Z", func(v string) bool { _, ok := instant(v); return ok }}
	timeType    = valueType{dateType.form + ", or a Unix timestamp", dateType.valid}
	addressType = valueType{"an IP address", func(v string) bool { _, err := netip.ParseAddr(v); return err == nil }}
	accountType = valueType{"a 12-digit account ID", arn.IsAccount}
	arnType     = valueType{"an ARN", func(v string) bool { return nameType.valid(v) && strings.Count(v, ":") >= arnParts-1 }}
)

// suppliedKeys are the condition keys that calls can have (IAM User Guide, "AWS global condition context keys", and Service Authorization
// Reference). A key that ends with a colon or a slash is a prefix, which the policy's author completes. TestConditionKeys of package server
// compares them with real calls.
var suppliedKeys = map[string]valueType{
	"aws:PrincipalArn": arnType, "aws:PrincipalAccount": accountType, "aws:PrincipalOrgPaths": nameType, "aws:PrincipalOrgID": nameType,
	"aws:PrincipalTag/": chosenText, "aws:PrincipalIsAWSService": boolType, "aws:PrincipalType": nameType, "aws:userid": nameType,
	"aws:username": nameType, "aws:FederatedProvider": nameType, "aws:TokenIssueTime": dateType, "aws:MultiFactorAuthPresent": boolType,
	"aws:SourceIdentity": nameType, "aws:SourceIp": addressType, "aws:ResourceAccount": accountType, "aws:ResourceOrgID": nameType,
	"aws:ResourceOrgPaths": nameType, "aws:ResourceTag/": chosenText, "aws:ViaAWSService": boolType, "aws:CurrentTime": dateType,
	"aws:EpochTime": numberType, "aws:RequestedRegion": nameType, "aws:RequestTag/": chosenText, "aws:TagKeys": chosenText,
	"aws:SecureTransport": boolType, "aws:UserAgent": chosenText,

	"kms:BypassPolicyLockoutSafetyCheck": boolType, "kms:CallerAccount": accountType, "kms:CustomerMasterKeySpec": nameType,
	"kms:CustomerMasterKeyUsage": nameType, "kms:DataKeyPairSpec": nameType, "kms:EncryptionAlgorithm": nameType,
	"kms:EncryptionContext:": chosenText, "kms:EncryptionContextKeys": chosenText, "kms:ExpirationModel": nameType,
	"kms:GrantConstraintSourceArn": arnType, "kms:GrantConstraintType": nameType, "kms:GrantIsForAWSResource": boolType,
	"kms:GrantOperations": nameType, "kms:GranteePrincipal": nameType, "kms:GranteeServicePrincipal": nameType, "kms:KeyOrigin": nameType,
	"kms:KeySpec": nameType, "kms:KeyUsage": nameType, "kms:MacAlgorithm": nameType, "kms:MessageType": nameType, "kms:MultiRegion": boolType,
	"kms:MultiRegionKeyType": nameType, "kms:PolicyName": nameType, "kms:PrimaryRegion": nameType, "kms:ReEncryptOnSameKey": boolType,
	"kms:RecipientAttestation:": nameType, "kms:ReplicaRegion": nameType, "kms:RequestAlias": nameType, "kms:ResourceAliases": nameType,
	"kms:RetiringPrincipal": nameType, "kms:RetiringServicePrincipal": nameType, "kms:RotationPeriodInDays": numberType,
	"kms:ScheduleKeyDeletionPendingWindowInDays": numberType, "kms:SigningAlgorithm": nameType, "kms:TrailingDaysWithoutKeyUsage": numberType,
	"kms:ValidTo": timeType, "kms:WrappingAlgorithm": nameType, "kms:WrappingKeySpec": nameType, "kms:KeyAgreementAlgorithm": nameType,

	// The measurements that AWS defines for enclaves. The prefix above covers the other registers.
	"kms:RecipientAttestation:ImageSha384": nameType, "kms:RecipientAttestation:PCR0": nameType, "kms:RecipientAttestation:PCR1": nameType,
	"kms:RecipientAttestation:PCR2": nameType, "kms:RecipientAttestation:PCR3": nameType, "kms:RecipientAttestation:PCR4": nameType,
	"kms:RecipientAttestation:PCR8": nameType,

	"iam:AWSServiceName": nameType, "iam:PassedToService": nameType, "iam:PermissionsBoundary": arnType, "iam:PolicyARN": arnType,
	"iam:ResourceTag/": chosenText, "sts:ExternalId": nameType, "sts:RoleAuthorizedByIdp": boolType, "sts:RoleSessionName": nameType,
	"sts:SourceIdentity": nameType, "sts:TransitiveTagKeys": chosenText,
}

// absentKeys are condition keys of AWS that no call to keyward has. docs/reference/compatibility.md names them.
var absentKeys = map[string]valueType{
	// No service calls keyward.
	"kms:ViaService": nameType, "aws:CalledVia": nameType, "aws:CalledViaFirst": nameType, "aws:CalledViaLast": nameType,
	"aws:CalledViaAWSMCP": nameType, "aws:ViaAWSMCPService": boolType, "aws:IsMcpServiceAction": boolType, "aws:ChatbotSourceArn": arnType,
	"aws:PrincipalServiceName": nameType, "aws:PrincipalServiceNamesList": nameType, "aws:SourceArn": arnType,
	"aws:SourceAccount": accountType, "aws:SourceOrgPaths": nameType, "aws:SourceOrgID": nameType,

	// No call comes through AWS's network.
	"aws:SourceVpc": nameType, "aws:SourceVpcArn": arnType, "aws:SourceVpce": nameType, "aws:VpceAccount": accountType,
	"aws:VpceOrgID": nameType, "aws:VpceOrgPaths": nameType, "aws:VpcSourceIp": addressType, "aws:Ec2InstanceSourceVpc": nameType,
	"aws:Ec2InstanceSourcePrivateIPv4": addressType, "aws:ViaCustomerDomain": nameType,

	// keyward lacks the feature or the operation.
	"aws:AssumedRoot": boolType, "aws:MultiFactorAuthAge": numberType, "aws:SignInSessionArn": arnType, "aws:referer": chosenText,
	"iam:AccountPropertyNamespaces": chosenText, "iam:AssociatedResourceArn": arnType, "iam:DelegationDuration": chosenText,
	"iam:DelegationRequestOwner": arnType, "iam:FIDO-certification": chosenText, "iam:FIDO-FIPS-140-2-certification": chosenText,
	"iam:FIDO-FIPS-140-3-certification": chosenText, "iam:NotificationChannel": chosenText, "iam:OrganizationsPolicyId": nameType,
	"iam:RegisterSecurityKey": nameType, "iam:RoleTemplateARN": arnType, "iam:ServiceSpecificCredentialAgeDays": numberType,
	"iam:ServiceSpecificCredentialServiceName": nameType, "iam:TemplateArn": arnType, "sts:AWSServiceName": nameType,
	"sts:DurationSeconds": numberType, "sts:IdentityTokenAudience": chosenText, "sts:RequestContext/": chosenText,
	"sts:RequestContextProviders": arnType, "sts:SigningAlgorithm": nameType, "sts:TaskPolicyArn": arnType,
}

// absentFamilies are the beginnings of further such keys, in lower case.
var absentFamilies = []string{
	"kms:recipientattestation:nitrotpm", "sts:requestcontext/", "saml:", "graph.facebook.com:", "www.amazon.com:",
	"accounts.google.com:google/",
}

// NeverSupplied reports whether a condition key exists at AWS, but no call to keyward has it.
func NeverSupplied(key string) bool {
	lower := strings.ToLower(key)
	_, absent := absentKeys[byLowerKey[lower]]
	return absent || slices.ContainsFunc(absentFamilies, func(begin string) bool { return strings.HasPrefix(lower, begin) })
}

// knownKeys has the keys of both lists.
var knownKeys = func() map[string]valueType {
	all := maps.Clone(suppliedKeys)
	maps.Copy(all, absentKeys)
	return all
}()

// knownVendors are the prefixes whose keys are all in knownKeys. CloudHSM has no keys of its own.
var knownVendors = []string{"aws", "kms", "iam", "sts", "cloudhsm"}

// ConditionKeys returns the condition keys that calls can have, each with the form of its values. A key that ends with a colon or a slash
// is a prefix, which the policy's author completes.
func ConditionKeys() map[string]string {
	all := make(map[string]string, len(suppliedKeys))
	for name, t := range suppliedKeys {
		all[name] = t.form
	}
	return all
}

// byLowerKey finds the names in knownKeys.
var byLowerKey = func() map[string]string {
	all := map[string]string{}
	for name := range knownKeys {
		all[strings.ToLower(name)] = name
	}
	return all
}()

// typeOf returns the type of a condition key. Its error says why no call has the key, and which one may be meant.
func typeOf(key string) (valueType, error) {
	if trimmed := strings.TrimFunc(key, isBlank); trimmed != key {
		return chosenText, fmt.Errorf("the condition key %q has a leading or trailing space; use %s", key, trimmed)
	}
	lower := strings.ToLower(key)
	if known, ok := byLowerKey[lower]; ok && !strings.HasSuffix(known, "/") && !strings.HasSuffix(known, ":") {
		return knownKeys[known], nil
	}
	if end := strings.IndexByte(lower, '/'); end > 0 && end < len(key)-1 {
		if known, ok := byLowerKey[lower[:end+1]]; ok {
			return knownKeys[known], nil
		}
	}
	vendor, name, hasVendor := strings.Cut(lower, ":")
	if kind, rest, ok := strings.Cut(name, ":"); ok && rest != "" {
		if known, ok := byLowerKey[vendor+":"+kind+":"]; ok {
			return knownKeys[known], nil
		}
	}
	if hasVendor && !slices.Contains(knownVendors, vendor) {
		return chosenText, nil // other services and identity providers have keys of their own
	}
	return chosenText, fmt.Errorf("unknown condition key %s%s", key, meant(lower))
}

// meant suggests the condition key for a misspelled one.
func meant(lower string) string {
	names := slices.Sorted(maps.Keys(knownKeys))
	if !strings.Contains(lower, ":") {
		for _, name := range names {
			if _, local, _ := strings.Cut(strings.ToLower(name), ":"); strings.TrimRight(local, ":/") == lower {
				return "; use " + example(name)
			}
		}
	}
	if near := usertext.Nearest(lower, names); near != "" {
		return "; use " + example(near)
	}
	return ""
}

// example completes a condition key whose end people choose.
func example(name string) string {
	if strings.HasSuffix(name, "/") || strings.HasSuffix(name, ":") {
		return name + "NAME"
	}
	return name
}

func isBlank(r rune) bool { return r == ' ' || r == '\u00a0' || r == '\t' || r == '\n' || r == '\r' }

// ReadContext returns the value of a condition key as calls have it: true for True. It returns an error if no call can have the value.
func ReadContext(key, value string) (string, error) {
	t, err := typeOf(key)
	if t.form == boolType.form {
		value = strings.ToLower(value)
	}
	if err == nil && t.valid != nil && !t.valid(value) {
		err = fmt.Errorf("%s cannot be %q; use %s", key, value, t.form)
	}
	return value, err
}
