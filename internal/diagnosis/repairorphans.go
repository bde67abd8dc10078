package diagnosis

import (
	"strings"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/terminal"
)

// deleteOrphans deletes the key material of deleted KMS keys. It is planned for a connected store,
// because the steps before it connect the store.
func (p *planner) deleteOrphans() {
	after := *p.Store
	after.Entry.ConnectionState = kmstypes.ConnectionStateTypeConnected
	then := &planner{chain: &chain{&after, p.Facts}, target: p.target}

	p.add(then.orphanDeletion(p.orphans))
}

func (p *planner) orphanDeletion(labels []string) Step {
	outage := "for a few seconds (up to 20 minutes on AWS)"
	if p.needsShell(userService) {
		outage = "until you leave the CloudHSM CLI shell, and on AWS for up to 20 minutes more"
	}

	s := p.preparePasswordReset(Step{
		Purpose: "Delete the orphaned key material as its owner, kmsuser. " +
			"The commands first confirm that each KMS key no longer exists.",
		Cost: "This disconnects the key store " + outage + ". Data encrypted under the deleted keys is already lost. " +
			"However, keep the key material if the KMS database was restored from an older copy, because the KMS " +
			"keys may only be missing from that copy.",
		Deletes: true,
		Tidies:  true,
	})

	var deletions []Call
	var absent []string
	for _, label := range labels {
		deletions = append(deletions, p.deleteMaterial(label))
		absent = append(absent, p.materialIsAbsent(terminal.Shell(p.asAdmin()), label))
	}

	remove := func(s Step) Step { return p.resetPassword(s, deletions...) }
	if p.admin().MFA { // no single command can list keys before the disconnect
		return remove(s)
	}

	head := "if " + strings.Join(absent, " &&\n  ") + "; then\n  echo 'The key material is already deleted.'\nelse"
	return s.block(head, remove, "fi")
}

// deleteMaterial returns the call that deletes key material. Its command first asks KMS.
func (p *planner) deleteMaterial(label string) Call {
	c := change{"key delete", []any{"Filter", "attr.label=" + label}}.call(string(asUser+p.tool()), "ClusterId", p.target)

	orphaned := terminal.Commandf("aws kms describe-key --key-id %s 2>&1 | grep 'NotFoundException.*does not exist'", label)
	c.command = "if " + orphaned + "; then\n  " + p.materialIsAbsent(asUser, label) + " ||\n  " + c.command + "\nfi"
	return c
}

// materialIsAbsent returns a command that succeeds only if the HSMs report no key with the label.
func (p *planner) materialIsAbsent(login terminal.Shell, label string) string {
	return terminal.Commandf(`%s key list --cluster-id %s --filter %s | grep -q '"total_key_count": 0'`,
		login+p.tool(), p.target, "attr.label="+label)
}
