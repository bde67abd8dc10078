package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"keyward/internal/base/usertext"
)

// kmsActions are the actions of KMS (Service Authorization Reference, "Actions, resources, and condition keys for AWS Key Management
// Service").
var kmsActions = strings.Fields(`CancelKeyDeletion ConnectCustomKeyStore CreateAlias CreateCustomKeyStore CreateGrant CreateKey Decapsulate
	Decrypt DeleteAlias DeleteCustomKeyStore DeleteImportedKeyMaterial DeriveSharedSecret DescribeCustomKeyStores DescribeKey DisableKey
	DisableKeyRotation DisconnectCustomKeyStore EnableKey EnableKeyRotation Encapsulate Encrypt GenerateDataKey GenerateDataKeyPair
	GenerateDataKeyPairWithoutPlaintext GenerateDataKeyWithoutPlaintext GenerateMac GenerateRandom GetKeyLastUsage GetKeyPolicy
	GetKeyRotationStatus GetParametersForImport GetPublicKey ImportKeyMaterial ListAliases ListGrants ListKeyPolicies ListKeyRotations ListKeys
	ListResourceTags ListRetirableGrants PutKeyPolicy ReEncryptFrom ReEncryptTo ReplicateKey RetireGrant RevokeGrant RotateKeyOnDemand
	ScheduleKeyDeletion Sign SynchronizeMultiRegionKey TagResource UntagResource UpdateAlias UpdateCustomKeyStore UpdateKeyDescription
	UpdatePrimaryRegion Verify VerifyMac`)

// KMSActions returns the names of all actions of KMS.
func KMSActions() []string { return slices.Clone(kmsActions) }

// coversAny reports whether an action of a policy matches one of these actions of KMS.
func coversAny(pattern string, actions ...string) bool {
	p := newAction(pattern).pattern
	return slices.ContainsFunc(actions, func(name string) bool { return matches(p, "kms:"+strings.ToLower(name)) })
}

// checkKMSAction returns an error if the action is one of KMS and does not exist.
func checkKMSAction(action string) error {
	vendor, name, _ := strings.Cut(action, ":")
	if !strings.EqualFold(vendor, "kms") || coversAny(action, kmsActions...) {
		return nil
	}
	if strings.EqualFold(name, "ReEncrypt") {
		return fmt.Errorf("unknown action %s; use kms:ReEncryptFrom and kms:ReEncryptTo, or kms:ReEncrypt*", action)
	}
	if near := usertext.Nearest(name, kmsActions); near != "" {
		return fmt.Errorf("unknown action %s; use kms:%s", action, near)
	}
	return fmt.Errorf("unknown action %s", action)
}

// checkResource returns an error if no call to KMS with the statement's actions has the resource. It knows nothing of other services.
func (s *Statement) checkResource(resource string, kind Kind) error {
	parts := strings.SplitN(resource, ":", arnParts)
	switch {
	case resource == "*" || kind == Trust:
		return nil
	case kind == Resource && !fits(resource, keyARN):
		return fmt.Errorf(`the resource %q is not the ARN of a key, so it never matches; use "*", which means this key`, resource)
	case kind == Resource || len(parts) < 3 || parts[2] != "kms" || fits(resource, keyARN) || fits(completeARN(resource), keyARN):
		return nil
	case !fits(resource, aliasARN) && !fits(completeARN(resource), aliasARN):
		return fmt.Errorf("%q is not a valid key ARN; use arn:aws:kms:REGION:ACCOUNT:key/KEY-ID", resource)
	case s.NotAction || slices.ContainsFunc(s.Actions, func(a string) bool { return coversAny(a, "CreateAlias", "UpdateAlias", "DeleteAlias") }):
		return nil
	default:
		return fmt.Errorf("requests are authorized against the key ARN, not the alias ARN, so %q never matches; use the key's ARN, or the condition key kms:RequestAlias", resource)
	}
}

// letter is a set of letters at a place in a form. It repeats if several of them may follow.
type letter struct {
	set     string
	repeats bool
}

const (
	digits    = "0123456789"
	hexDigits = digits + "abcdef"
	small     = "abcdefghijklmnopqrstuvwxyz"
)

// word returns the form of a text in which every # is a digit, x a hex digit, ~ one or more letters of a Region and + one or more characters of
// an alias.
func word(text string) (form []letter) {
	for _, c := range text {
		switch c {
		case '#':
			form = append(form, letter{set: digits})
		case 'x':
			form = append(form, letter{set: hexDigits})
		case '~':
			form = append(form, letter{small + digits + "-", true})
		case '+':
			form = append(form, letter{alphanumeric + "/_-", true})
		default:
			form = append(form, letter{set: string(c)})
		}
	}
	return form
}

// The ARNs of keys and aliases.
var (
	keyARN = [][]letter{
		word("arn:aws:kms:~:############:key/xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"),
		word("arn:aws:kms:~:############:key/mrk-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"),
	}
	aliasARN = [][]letter{word("arn:aws:kms:~:############:alias/+")}
)

var variable = regexp.MustCompile(`\$\{[^}]*\}`)

// fits reports whether a resource of a policy, which may have wildcards and variables, matches a text of one of the forms.
func fits(resource string, forms [][]letter) bool {
	p := pattern(variable.ReplaceAllString(resource, "*"))
	return slices.ContainsFunc(forms, func(form []letter) bool { return reaches(p, form) })
}

// reaches reports whether pattern p matches a text of the form. It follows all places in the form at once.
func reaches(p string, form []letter) bool {
	at := make([]bool, len(form)+1) // at[i]: the pattern so far matches a text of the first i letters
	at[0] = true
	for _, c := range []byte(p) {
		next := make([]bool, len(at))
		for i, here := range at {
			switch {
			case !here:
			case c == anyRun[0]:
				for j := i; j < len(at); j++ {
					next[j] = true
				}
			default:
				if i < len(form) && form[i].has(c) {
					next[i+1] = true
				}
				if i > 0 && form[i-1].repeats && form[i-1].has(c) {
					next[i] = true
				}
			}
		}
		at = next
	}
	return at[len(form)]
}

func (l letter) has(c byte) bool { return c == anyOne[0] || strings.IndexByte(l.set, c) >= 0 }
