// Package arn builds and parses Amazon Resource Names. It checks their syntax only, not whether the resource exists.
package arn

import (
	"fmt"
	"log/slog"
	"strings"
)

// Partition is the only supported partition.
const Partition = "aws"

// Scope is an account and a Region. Resources of one scope are not visible in another.
type Scope struct {
	Account string // 12 digits
	Region  string // for example "us-east-1"
}

// LogAttr returns the attributes "account" and "region" for a log line.
func (s Scope) LogAttr() slog.Attr {
	return slog.Group("", "account", s.Account, "region", s.Region)
}

// ARN holds the parts of an Amazon Resource Name after the leading "arn".
type ARN struct {
	Partition, Service, Region, Account, Resource string
}

// Parse splits "arn:partition:service:region:account:resource". The resource may contain colons.
func Parse(s string) (ARN, error) {
	var parts [5]string // an array, because the event of each call needs the owners of its resources
	rest := s
	for i := range parts {
		parts[i], rest, _ = strings.Cut(rest, ":")
	}
	if parts[0] != "arn" || parts[1] == "" || parts[2] == "" || rest == "" {
		return ARN{}, fmt.Errorf("arn: %q is not arn:partition:service:region:account:resource", s)
	}
	return ARN{parts[1], parts[2], parts[3], parts[4], rest}, nil
}

// Is reports whether s starts like an ARN. It does not check the rest.
func Is(s string) bool { return strings.HasPrefix(s, "arn:") }

// IsAccount reports whether s has the form of an account ID.
func IsAccount(s string) bool { return len(s) == 12 && strings.Trim(s, "0123456789") == "" }

func (a ARN) String() string {
	return strings.Join([]string{"arn", a.Partition, a.Service, a.Region, a.Account, a.Resource}, ":")
}

// Scope returns the account and Region of the ARN.
func (a ARN) Scope() Scope { return Scope{a.Account, a.Region} }

func (s Scope) name(service, resource string) string {
	return ARN{Partition, service, s.Region, s.Account, resource}.String()
}

// Key returns the ARN of a KMS key.
func (s Scope) Key(id string) string { return s.name("kms", "key/"+id) }

// Alias returns the ARN of a KMS alias. The name starts with "alias/".
func (s Scope) Alias(name string) string { return s.name("kms", name) }

// Cluster returns the ARN of a CloudHSM cluster.
func (s Scope) Cluster(id string) string { return s.name("cloudhsm", "cluster/"+id) }

// Backup returns the ARN of a CloudHSM backup.
func (s Scope) Backup(id string) string { return s.name("cloudhsm", "backup/"+id) }

// Subnet returns the ARN of an EC2 subnet.
func (s Scope) Subnet(id string) string { return s.name("ec2", "subnet/"+id) }

// IAM returns the ARN of an IAM resource, for example "role/path/name". IAM ARNs have no Region.
func IAM(account, resource string) string {
	return ARN{Partition, "iam", "", account, resource}.String()
}

// STS returns the ARN of a session, for example "assumed-role/role/session".
func STS(account, resource string) string {
	return ARN{Partition, "sts", "", account, resource}.String()
}

// User returns the ARN of an IAM user with the path "/".
func User(account, name string) string { return IAM(account, "user/"+name) }

// Root returns the ARN of an account's root user. In a policy it stands for the whole account.
func Root(account string) string { return IAM(account, "root") }

// AnyCaller returns the name of a caller of whom only the account is known.
func AnyCaller(account string) string { return IAM(account, "*") }

// RootOf returns the ARN of the account that a principal belongs to. name is an ARN or an account ID. ok is false for other names, and for
// ARNs of other partitions.
func RootOf(name string) (root string, ok bool) {
	if a, err := Parse(name); err == nil && a.Partition == Partition {
		name = a.Account
	}
	return Root(name), IsAccount(name)
}

// KeyWithAlias names a KMS key in messages: its ID or ARN, followed by an alias if it has one. People know keys by their aliases.
func KeyWithAlias(key, alias string) string {
	if alias == "" {
		return key
	}
	return key + " (" + alias + ")"
}
