package policy

import (
	"slices"
	"strings"
)

// These checks reject resources of identity policies that IAM was observed to reject. Other invalid resources are
// accepted; they never match.

func notARN(resource string) *Malformed {
	return malformed("Resource %s must be in ARN format or \"*\".", resource)
}

func checkFormat(resource string) error {
	if !strings.HasPrefix(resource, "arn:") {
		return notARN(resource)
	}
	return nil
}

// checkLegacy rejects ARNs without a service, and S3 ARNs that end after the account. It ignores unknown partitions,
// which checkARN reports.
func checkLegacy(resource string) error {
	parts := strings.Split(resource, ":")
	switch {
	case len(parts) < 3 || !partition(parts[1]):
		return nil
	case parts[2] == "" || parts[2] == "s3" && len(parts) == arnParts-1 && !wildcards(parts[4]):
		return errLegacy.because("The resource %s is not a valid ARN", resource)
	default:
		return nil
	}
}

// checkARN checks the parts of an ARN. Like IAM, it reports a wrong partition before a missing "arn" prefix.
func checkARN(resource string) error {
	parts := strings.SplitN(resource, ":", arnParts)
	switch {
	case len(parts) == 1:
		return notARN(resource)
	case !partition(parts[1]):
		return malformed("Partition \"%s\" is not valid for resource \"%s\".", parts[1], completeARN("arn:"+strings.Join(parts[1:], ":")))
	case parts[0] != "arn":
		return notARN(resource)
	case len(parts) == 2 || wildcards(parts[2]):
		return malformed("Resource vendor must be fully qualified and cannot contain regexes.")
	case len(parts) == arnParts:
		return checkService(resource, parts)
	default:
		return nil
	}
}

// checkService checks ARNs of IAM and S3 resources, which have no Region.
func checkService(resource string, parts []string) error {
	service, region, account := parts[2], parts[3], parts[4]
	regional := region != "" && !wildcards(region)
	switch {
	case service == "iam" && regional:
		return malformed("IAM resource %s cannot contain region information.", resource)
	case service == "iam" && !iamPath(parts[5]):
		return malformed("IAM resource path must either be \"*\", root, or start with %s.", strings.Join(iamPaths, ", "))
	case service == "s3" && regional && account == "": // ARNs of access points have an account and a Region
		return malformed("Resource %s can not contain region information.", resource)
	default:
		return nil
	}
}

// partition reports whether name can be a partition. It accepts every name starting with "aws", because AWS adds
// partitions.
func partition(name string) bool { return strings.HasPrefix(name, "aws") || wildcards(name) }

func wildcards(text string) bool { return strings.ContainsAny(text, "*?") }

var iamPaths = []string{
	"user/", "federated-user/", "role/", "group/", "instance-profile/", "mfa/", "server-certificate/", "policy/", "sms-mfa/",
	"saml-provider/", "oidc-provider/", "report/", "access-report/",
}

// iamPath reports whether path can be an IAM resource. A wildcard in its type matches any type.
func iamPath(path string) bool {
	kind, _, _ := strings.Cut(path, "/")
	return path == "root" || wildcards(kind) ||
		slices.ContainsFunc(iamPaths, func(start string) bool { return strings.HasPrefix(path, start) })
}
