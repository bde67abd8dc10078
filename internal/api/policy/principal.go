package policy

import (
	"fmt"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"keyward/internal/base/arn"
)

func (p *Principals) parse(v jsontext.Value) error {
	if v.Kind() == '"' {
		if all, err := text(v); err != nil || all != "*" {
			return fmt.Errorf(`%w Principal is the string %q, not "*" or an object such as {"AWS": "ARN"}`, errPrincipals, all)
		}
		p.Anyone = true
		return nil
	}
	members, err := object(v)
	if err != nil {
		return err
	}
	for _, m := range members {
		if err := p.set(m); err != nil {
			return err
		}
	}
	if p.Empty() {
		return fmt.Errorf("%w Principal is empty", errPrincipals)
	}
	return nil
}

func (p *Principals) set(m member) error {
	names, err := texts(m.value)
	if err != nil {
		return err
	}
	valid, form := nonEmpty, "not the name of an identity provider"
	switch m.name {
	case "AWS":
		p.AWS, valid, form = names, awsPrincipal, "neither a 12-digit account ID nor the ARN of a user or role"
	case "Service":
		p.Service, valid, form = names, servicePrincipal, "not the name of a service, such as logs.amazonaws.com"
	case "Federated":
		p.Federated = names
	default: // includes CanonicalUser, which only S3 supports
		return fmt.Errorf("%w Principal has %q, not AWS, Service or Federated", errPrincipals, m.name)
	}
	for _, n := range names {
		if valid(n) {
			continue
		}
		wrong := errPrincipals
		if strings.HasPrefix(n, "arn:") {
			wrong = ErrPrincipalARN
		}
		return fmt.Errorf("%w %q is %s", wrong, n, form) // clients get the first sentence only
	}
	return nil
}

func nonEmpty(s string) bool { return s != "" }

// awsPrincipal reports whether s is valid in Principal.AWS: "*", an account ID, a unique ID, or the ARN of an account,
// user, role or session. ARNs must not contain wildcards.
func awsPrincipal(s string) bool {
	if s == "*" || arn.IsAccount(s) || uniqueID(s) {
		return true
	}
	parts := strings.SplitN(s, ":", 6)
	if len(parts) != 6 || parts[0] != "arn" || !strings.HasPrefix(parts[1], "aws") || parts[3] != "" || !arn.IsAccount(parts[4]) {
		return false
	}
	if strings.ContainsAny(s, "*?") {
		return false
	}
	kind, name, named := strings.Cut(parts[5], "/")
	switch parts[2] + ":" + kind {
	case "iam:root":
		return !named
	case "iam:user", "iam:role", "sts:assumed-role", "sts:federated-user":
		return name != ""
	default:
		return false
	}
}

// NameRoots replaces account IDs among the principals by the ARNs of the accounts, as KMS shows them.
func (d *Document) NameRoots() {
	for _, s := range d.Statements {
		for i, name := range s.Principals.AWS {
			if arn.IsAccount(name) {
				s.Principals.AWS[i] = arn.Root(name)
			}
		}
	}
}

// uniqueID reports whether s is a unique ID. IAM replaces the ARN of a deleted user or role in policies with its unique
// ID.
func uniqueID(s string) bool {
	return len(s) >= 16 && len(s) <= 128 && (strings.HasPrefix(s, "AIDA") || strings.HasPrefix(s, "AROA")) &&
		strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") == ""
}

func servicePrincipal(s string) bool {
	return strings.HasSuffix(s, ".amazonaws.com") || strings.HasSuffix(s, ".amazon.com") || strings.HasSuffix(s, ".aws.internal")
}

// AbsentPrincipal returns the finding for a principal that the installation does not have. statement counts from 0.
func (d *Document) AbsentPrincipal(statement int, name string) Finding {
	text := fmt.Sprintf("the principal %s does not exist in this installation; create it first, or specify a different principal", name)
	if a, err := arn.Parse(name); err == nil && a.Partition != arn.Partition {
		text = fmt.Sprintf("the principal %s is in another partition; keyward has only one, so begin the ARN with arn:%s:", name, arn.Partition)
	} else if uniqueID(name) {
		text = fmt.Sprintf("the principal %s is the ID of a user or role that was deleted; remove it", name)
	}
	return Finding{Statement: statement + 1, Sid: d.Statements[statement].Sid, Element: name, Text: text, Refused: true}
}
