package cloudhsmcli

import "keyward/internal/hsm/hsmproto"

// keyQuorumOptions give a new key a quorum (CloudHSM User Guide, "Set up quorum authentication for AWS CloudHSM crypto-users").
type keyQuorumOptions struct {
	Manage int `name:"manage-key-quorum-value" placeholder:"N" help:"The number of approvals (2 to 8) required to manage the key: sharing, attribute changes, wrapping and unwrapping."`
	Use    int `name:"use-key-quorum-value" placeholder:"N" help:"The number of approvals required to sign with the key: 2 to 8."`
}

// privateQuorumOptions are keyQuorumOptions for a pair.
type privateQuorumOptions struct {
	Manage int `name:"manage-private-key-quorum-value" placeholder:"N" help:"The number of approvals (2 to 8) required to manage the private key: sharing, attribute changes, wrapping and unwrapping."`
	Use    int `name:"use-private-key-quorum-value" placeholder:"N" help:"The number of approvals required to sign with the private key: 2 to 8."`
}

// quorum returns nil if both options are missing or 0. A single value would not protect the key: without a quorum for its management, the
// owner could wrap it and use the copy.
func (o keyQuorumOptions) quorum() (*hsmproto.KeyQuorum, error) {
	switch q := (hsmproto.KeyQuorum{Manage: o.Manage, Use: o.Use}); {
	case q == hsmproto.KeyQuorum{}:
		return nil, nil
	case min(q.Manage, q.Use) < 2:
		return nil, failure("The manage key and use key quorum values must be set to a value greater than 1")
	default:
		return &q, nil
	}
}
