package policy

import (
	"errors"
	"slices"
	"strings"
)

// IAMOnlyMessage is AWS's message for a key policy with a condition on the key's own tags or aliases
// (github.com/awsdocs/aws-kms-developer-guide/pull/47).
const IAMOnlyMessage = "These condition keys are not permitted in a key policy: aws:ResourceTag, kms:ResourceTag, kms:ResourceAliases"

// IAMOnly returns a refusal for each condition of a key policy that only IAM policies may have (AWS KMS Developer Guide, "ABAC for AWS KMS").
// Earlier releases accepted them, so it skips the conditions that the stored policy has too. stored is empty for a new key.
func (d *Document) IAMOnly(stored string) (all []Finding) {
	var kept []Condition
	if before, err := Parse([]byte(stored)); err == nil {
		for _, s := range before.Statements {
			kept = append(kept, s.Conditions...)
		}
	}
	for i, s := range d.Statements {
		for _, c := range s.Conditions {
			if err := c.checkInKeyPolicy(); err != nil && !slices.ContainsFunc(kept, c.equal) {
				all = append(all, Finding{Statement: i + 1, Sid: s.Sid, Element: c.Key, Text: err.Error(), Refused: true})
			}
		}
	}
	return all
}

// checkInKeyPolicy returns an error if only IAM policies may have the condition key. The doctor shows the error to other accounts, so
// it has no text from the policy.
func (c *Condition) checkInKeyPolicy() error {
	switch name, _, _ := strings.Cut(strings.ToLower(c.Key), "/"); name {
	case resourceAliases:
		return errors.New("kms:ResourceAliases is always absent in a key policy; use it in an IAM policy")
	case "kms:resourcetag":
		return errors.New("kms:ResourceTag is always absent in a key policy; use aws:ResourceTag in an IAM policy")
	case "aws:resourcetag":
		return errors.New("aws:ResourceTag is supported only in IAM policies")
	default:
		return nil
	}
}

// equal reports whether two conditions are the same, apart from the case of their keys and the order of their values.
func (c *Condition) equal(other Condition) bool {
	sameOperator := c.Quantifier == other.Quantifier && c.Operator == other.Operator && c.IfExists == other.IfExists
	return sameOperator && strings.EqualFold(c.Key, other.Key) &&
		slices.Equal(slices.Sorted(slices.Values(c.Values)), slices.Sorted(slices.Values(other.Values)))
}
