package cloudhsmcli

import (
	"context"

	"keyward/internal/hsm/hsmproto"
)

// replicateCommand is `key replicate` (CloudHSM User Guide, "Replicate a key with CloudHSM CLI").
type replicateCommand struct {
	Filter []string `required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key on the source cluster, such as attr.label=NAME."`
	clones
}

// twoClusters is an operation that uses the logins of two sessions.
type twoClusters interface {
	operation
	logIn(ctx context.Context, s *session) error
}

// clones are the options of a command that copies from one cluster to another.
type clones struct {
	Source      string `name:"source-cluster-id" required:"" type:"value" placeholder:"ID" help:"The cluster to copy from."`
	Destination string `name:"destination-cluster-id" required:"" type:"value" placeholder:"ID" help:"The cluster to copy to, which must be a clone of the source. Outside the interactive shell, the CLI logs in to this cluster with DESTINATION_CLOUDHSM_ROLE and DESTINATION_CLOUDHSM_PIN."`
}

const textNoClones = failure("The clusters are not clones: one must be created from a backup of the other, or both from the same backup")

// Environment variables with the credentials for the destination.
const (
	destinationRole = "DESTINATION_CLOUDHSM_ROLE"
	destinationPin  = "DESTINATION_CLOUDHSM_PIN"
)

// logIn logs in to both clusters for a single command.
func (c *clones) logIn(ctx context.Context, s *session) error {
	s.options.ClusterID = c.Source
	if err := s.loginFromEnvironment(ctx); err != nil || c.Source == c.Destination {
		return err
	}
	destination := s.sessionFor(ctx, c.Destination)
	destination.options.HsmCaCert = s.options.HsmCaCert // clones have the same certificate
	destination.options.ClientCert, destination.options.ClientKey = s.options.ClientCert, s.options.ClientKey
	return destination.loginWith(ctx, variable{destinationRole, s.env.Getenv(destinationRole)}, variable{destinationPin, s.env.Getenv(destinationPin)})
}

// sessions returns the sessions of both clusters, which must be logged in.
func (c *clones) sessions(ctx context.Context, s *session) (source, destination *session, err error) {
	if c.Source == c.Destination {
		return nil, nil, failure("The source and destination clusters must be different")
	}
	source, destination = s.sessionFor(ctx, c.Source), s.sessionFor(ctx, c.Destination)
	if source.user == nil {
		return nil, nil, failf("%s on the source cluster %s", textNotLoggedIn, c.Source)
	}
	if destination.user == nil {
		return nil, nil, failf("%s on the destination cluster %s. Single commands need %s and %s", textNotLoggedIn, c.Destination, destinationRole, destinationPin)
	}
	return source, destination, nil
}

func (c *replicateCommand) run(ctx context.Context, s *session) (any, error) {
	source, destination, err := c.sessions(ctx, s)
	if err != nil {
		return nil, err
	}
	key, err := source.findOne(ctx, c.Filter)
	if err != nil {
		return nil, err
	}
	ticket, err := destination.cluster.Ticket(ctx)
	if err != nil {
		return nil, err
	}
	insert := hsmproto.InsertKeyRequest{}
	if insert.Record, err = source.cluster.ExportKey(ctx, hsmproto.ExportKeyRequest{Reference: key.Reference, Ticket: ticket}); err != nil {
		return nil, err
	}
	if s.options.DisableKeyAvailabilityCheck || destination.target.DisableKeyAvailabilityCheck {
		insert.MinHsms = 1
	}
	keys, err := destination.cluster.AddKeys(ctx, &insert)
	if hsmproto.IsCode(err, hsmproto.CodeBadCiphertext) {
		return nil, textNoClones
	}
	if err != nil {
		return nil, err
	}
	keys[0].Quorum = key.Quorum // the reply lacks it
	described, err := destination.describeKeys(ctx, keys, true)
	if err != nil {
		return nil, err
	}
	return object{{"key", described[0]}, {"message", "Successfully replicated key"}}, nil
}
