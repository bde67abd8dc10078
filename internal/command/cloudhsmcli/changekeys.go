package cloudhsmcli

import (
	"context"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

type setAttributeCommand struct {
	Filter []string `required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key, such as attr.label=NAME."`
	Name   string   `required:"" placeholder:"NAME" help:"The attribute: label, id, wrap-template, unwrap-template, or a Boolean attribute."`
	Value  []string `required:"" sep:"none" allowempty:"" placeholder:"VALUE" help:"The new value. For a template, specify a list, such as extractable=false key-type=aes."`
	approvalOption
}

func (*setAttributeCommand) needsLogin() {}

func (c *setAttributeCommand) run(ctx context.Context, s *session) (any, error) {
	key, err := s.findOne(ctx, c.Filter)
	if err != nil {
		return nil, err
	}
	request := hsmproto.ChangeKeyRequest{Reference: key.Reference}
	if request.Approval, err = c.approval(); err != nil {
		return nil, err
	}
	if err := c.parse(&request); err != nil {
		return nil, err
	}
	if request.Set["token"] && key.Session && len(key.CoveredHsms) < 2 && !s.target.DisableKeyAvailabilityCheck {
		return nil, &hsmproto.Error{Code: hsmproto.CodeKeyAvailability}
	}
	if err := s.cluster.ChangeKey(ctx, request); err != nil {
		return nil, err
	}
	return messageAnswer{"Attribute set successfully"}, nil
}

// parse adds the attribute to a request.
func (c *setAttributeCommand) parse(request *hsmproto.ChangeKeyRequest) error {
	var id []byte
	switch value := c.Value[0]; {
	case slices.Contains(templateNames, c.Name):
		template, err := encodeTemplate(c.Value)
		request.Extras = hsmproto.Extras{c.Name: template}
		return err
	case len(c.Value) > 1:
		return failf("The attribute %s takes only one value. Put a value with spaces in quotation marks", c.Name)
	case c.Name == "label":
		request.Label = &value
	case !parseAttribute(c.Name, value, &id, &request.Set):
		return failf("Invalid attribute: %s=%s", c.Name, value)
	case c.Name == "id":
		request.ID = &id
	}
	return nil
}

// sharingOptions are the options of `key share` and `key unshare`.
type sharingOptions struct {
	Filter   []string `required:"" sep:"none" placeholder:"NAME=VALUE" help:"A filter that matches exactly one key, such as attr.label=NAME."`
	Username string   `required:"" type:"value" placeholder:"USER" help:"The other crypto user."`
	Role     string   `required:"" enum:"crypto-user" placeholder:"ROLE" help:"The other user's role: crypto-user."`
	approvalOption
}

func (*sharingOptions) needsLogin() {}

func (o *sharingOptions) share(ctx context.Context, s *session, shared bool) error {
	key, err := s.findOne(ctx, o.Filter)
	if err != nil {
		return err
	}
	approval, err := o.approval()
	if err != nil {
		return err
	}
	if approval != nil { // the key has a quorum
		defer s.watchApprovers(ctx)()
	}
	return s.cluster.ShareKey(ctx, hsmproto.ShareKeyRequest{Reference: key.Reference, User: o.Username, Shared: shared, Approval: approval})
}

type shareCommand struct{ sharingOptions }

func (c *shareCommand) run(ctx context.Context, s *session) (any, error) {
	return messageAnswer{"Key shared successfully"}, c.share(ctx, s, true)
}

type unshareCommand struct{ sharingOptions }

func (c *unshareCommand) run(ctx context.Context, s *session) (any, error) {
	return messageAnswer{"Key unshared successfully"}, c.share(ctx, s, false)
}
