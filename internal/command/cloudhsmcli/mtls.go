package cloudhsmcli

import (
	"context"
	"encoding/pem"
	"fmt"
	"strings"

	"keyward/internal/base/usertext"
	"keyward/internal/hsm/hsmproto"
)

type mtlsCommands struct {
	Register   registerAnchorCommand   `cmd:"" name:"register-trust-anchor" help:"Register a CA that signs client certificates."`
	Deregister deregisterAnchorCommand `cmd:"" name:"deregister-trust-anchor" help:"Remove a trust anchor."`
	List       listAnchorsCommand      `cmd:"" name:"list-trust-anchors" help:"List the trust anchors."`
	Get        getEnforcementCommand   `cmd:"" name:"get-enforcement" help:"Show whether clients need a certificate."`
	Set        setEnforcementCommand   `cmd:"" name:"set-enforcement" help:"Set whether all clients must present a certificate."`
}

type listedAnchor struct {
	Reference       string `json:"certificate-reference"`
	Certificate     string `json:"certificate"`
	ClusterCoverage string `json:"cluster-coverage"`
}

func listAnchor(a hsmproto.TrustAnchor) listedAnchor {
	var text []byte
	for _, der := range a.Chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return listedAnchor{anchorReference(a.Reference), string(text), coverageFull}
}

func anchorReference(reference uint64) string { return fmt.Sprintf("0x%02x", reference) }

type registerAnchorCommand struct {
	Path string `required:"" type:"value" placeholder:"FILE" help:"The PEM file with the CA certificate. For an intermediate CA, include its certificate chain."`
	approvalOption
}

func (*registerAnchorCommand) needsLogin() {}

func (c *registerAnchorCommand) run(ctx context.Context, s *session) (any, error) {
	text, err := readInput(c.Path, "a trust anchor")
	if err != nil {
		return nil, err
	}
	certificates, err := usertext.Certificates(text)
	if err != nil {
		return nil, failf("Invalid Certificate: %s cannot be used: %v", c.Path, err)
	}
	var chain [][]byte
	for _, certificate := range usertext.Chain(certificates) {
		chain = append(chain, certificate.Raw)
	}
	approval, err := c.approval()
	if err != nil {
		return nil, err
	}
	added, err := s.cluster.RegisterAnchor(ctx, chain, approval)
	return map[string]listedAnchor{"trust_anchor": listAnchor(added)}, err
}

type deregisterAnchorCommand struct {
	Reference string `name:"certificate-reference" required:"" type:"value" placeholder:"REFERENCE" help:"The anchor's reference, such as 0x01."`
	approvalOption
}

func (*deregisterAnchorCommand) needsLogin() {}

func (c *deregisterAnchorCommand) run(ctx context.Context, s *session) (any, error) {
	reference, ok := parseReference(strings.ToLower(c.Reference))
	if !ok {
		return nil, failf("--certificate-reference needs a number, such as 0x01, and not %q", c.Reference)
	}
	approval, err := c.approval()
	if err != nil {
		return nil, err
	}
	done := fmt.Sprintf("Trust anchor with reference %s deregistered successfully", anchorReference(reference))
	return messageAnswer{done}, s.cluster.DeregisterAnchor(ctx, reference, approval)
}

// listAnchorsCommand needs no login.
type listAnchorsCommand struct{}

func (*listAnchorsCommand) run(ctx context.Context, s *session) (any, error) {
	settings, err := s.cluster.MTLS(ctx)
	list := []listedAnchor{}
	for _, a := range settings.Anchors {
		list = append(list, listAnchor(a))
	}
	return map[string][]listedAnchor{"trust_anchors": list}, err
}

type getEnforcementCommand struct{}

func (*getEnforcementCommand) needsLogin() {}

func (*getEnforcementCommand) run(ctx context.Context, s *session) (any, error) {
	settings, err := s.cluster.MTLS(ctx)
	level := "none"
	if settings.Enforced {
		level = "cluster"
	}
	return map[string]string{"mtls-enforcement-level": level}, err
}

type setEnforcementCommand struct {
	Level string `required:"" type:"value" enum:"none,cluster" placeholder:"LEVEL" help:"The enforcement level: cluster to require client certificates, or none."`
	approvalOption
}

func (*setEnforcementCommand) needsLogin() {}

func (c *setEnforcementCommand) run(ctx context.Context, s *session) (any, error) {
	approval, err := c.approval()
	if err != nil {
		return nil, err
	}
	done := fmt.Sprintf("Mtls enforcement level set to %s%s successfully", strings.ToUpper(c.Level[:1]), c.Level[1:])
	return messageAnswer{done}, s.cluster.SetEnforcement(ctx, c.Level == "cluster", approval)
}
