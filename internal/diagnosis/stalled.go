package diagnosis

import (
	"fmt"
	"regexp"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/terminal"
	"keyward/internal/services/cloudhsm"
)

// CodeStalledHsm is the Finding.Id and Check.Code of an HSM that applies no more changes.
const CodeStalledHsm = "hsm-stalled"

// stalledLoginID is the Finding.Id of such an HSM if KMS cannot use the key store.
const stalledLoginID = "hsm-blocks-login"

func isStalled(h hsmtypes.Hsm) bool { return aws.ToString(h.StateMessage) == cloudhsm.MessageStalled }

func (c *chain) stalledHsms() (all []found) {
	for _, h := range c.hsms(hsmtypes.HsmStateDegraded) {
		if !isStalled(h) {
			continue
		}

		all = append(all, found{
			sentence: fmt.Sprintf("The HSM %s in %s stays behind the other HSMs of %s without advancing, "+
				"so logins and changes of users and keys fail.",
				aws.ToString(h.HsmId), aws.ToString(h.AvailabilityZone), c.clusterID()),
			evidence: []Evidence{c.degradation(h)},
			needs:    needs{machines: []Step{c.restartHsm(h)}},
		})
	}
	return all
}

func (c *chain) restartHsm(h hsmtypes.Hsm) Step {
	id := aws.ToString(h.HsmId)

	where := "as root on keyward's host"
	if m := c.machineOf(h); m != nil {
		where = "as root on " + m.Name + " (on Kubernetes, delete that pod)"
	}

	// The pattern does not match itself, so it spares the shell that runs the command.
	process := "keyward[^ ]* hsm " + regexp.QuoteMeta(id)
	return Step{
		Purpose: fmt.Sprintf("Restart %s by killing its process %s. keyward starts it again with all its keys. "+
			"If it stalls again, its hsm.log shows the cause, such as a full disk.", id, where),
		Command: terminal.Command("pkill", "-KILL", "-f", process),
	}
}

// cannotLogIn reports whether KMS has failed in a way that a stalled HSM would cause.
func (c *chain) cannotLogIn() bool {
	return c.Use.Value != nil || c.failed(kmstypes.ConnectionErrorCodeTypeInternalError)
}

// hsmBlocksLogin finds the stalled HSMs of a key store that does not work.
func hsmBlocksLogin(c *chain) []found {
	if !c.cannotLogIn() {
		return nil
	}

	all := c.stalledHsms()
	for i := range all {
		all[i].evidence = append(all[i].evidence, c.failedUse()...)
		all[i].needs.reconnect = !c.connected()
	}
	return all
}

// hsmStalled finds the stalled HSMs of a key store that can still use its existing sessions.
func hsmStalled(c *chain) []found {
	if c.cannotLogIn() {
		return nil
	}
	return c.stalledHsms()
}

// checkStalled is hsmStalled for a cluster without a key store.
func (c *chain) checkStalled() (all []Check) {
	for _, f := range c.stalledHsms() {
		check := atRisk(LinkHsms, f.sentence, f.needs.machines...)
		check.Code = CodeStalledHsm
		check.Manual = ManualStalledHSM
		all = append(all, check)
	}
	return all
}
