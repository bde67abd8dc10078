package identity

import (
	"context"
	"fmt"
	"regexp"
	"strings"
)

// All accounts of an installation are members of one organization. Its name is the path of the accounts in AWS Organizations (IAM User Guide,
// "Understand the AWS Organizations entity path"), such as "o-a1b2c3d4e5/r-ab12/". Installations of releases without this setting have no
// organization until the operator names one, because conditions on it decide about their keys.

// organizationForm matches the ID of an organization, with or without the path of its accounts.
var organizationForm = regexp.MustCompile(`^o-[a-z0-9]{10,32}(/r-[a-z0-9]{4,32}/(ou-[a-z0-9]{4,32}-[a-z0-9]{8,32}/)*)?$`)

// OrganizationPath returns the path of accounts. For an ID alone, they are in a root that has the ID's first characters.
func OrganizationPath(name string) (string, error) {
	switch {
	case !organizationForm.MatchString(name):
		return "", fmt.Errorf("organization %q is neither an ID such as o-a1b2c3d4e5 nor a path such as o-a1b2c3d4e5/r-ab12/ou-ab12-11111111/", name)
	case strings.HasSuffix(name, "/"):
		return name, nil
	default:
		return name + "/r-" + name[2:6] + "/", nil
	}
}

// NewOrganization returns the path of a new organization.
func NewOrganization() string {
	path, _ := OrganizationPath("o-" + strings.ToLower(NewID("")[:10]))
	return path
}

// SetOrganization makes the accounts members of an organization, which is given as for OrganizationPath.
func (s *Service) SetOrganization(ctx context.Context, name string) error {
	path, err := OrganizationPath(name)
	if err != nil {
		return err
	}
	if current, err := s.Organization(ctx); err != nil || current == path {
		return err
	}
	return s.Change(ctx, nil, func(tx Tx) error { return tx.SetOrganization(path) })
}
