package diagnosis

import (
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/terminal"
)

// deleteOrphans deletes the key material of deleted KMS keys. It is planned for a connected store,
// because the steps before it connect the store.
func (p *planner) deleteOrphans() {
	s := Step{Deletes: true, Tidies: true}
	if !p.hasProcedures() {
		after := *p.Store
		after.Entry.ConnectionState = kmstypes.ConnectionStateTypeConnected
		then := &planner{chain: &chain{&after, p.Facts}, target: p.target}

		p.add(then.deleteAsKmsuser(s, p.orphans))
		return
	}

	s.Purpose = "Delete the orphaned key material. The key store stays connected."
	for _, key := range p.orphans {
		input := []any{"CustomKeyStoreId", p.id(), "KeyArn", key}
		s.Calls = append(s.Calls, newCall("", "keyward", "DeleteOrphanedKeyMaterial", input))
	}
	p.add(p.performedBy(s, Procedure{Name: ProcedureDeleteOrphans, keys: p.orphans, confirms: true}))
}

// deleteAsKmsuser adds the commands of AWS's guide.
func (p *planner) deleteAsKmsuser(s Step, labels []string) Step {
	s.Purpose = "Delete the orphaned key material as its owner, kmsuser. " +
		"The commands first confirm that each KMS key no longer exists."
	s = p.preparePasswordReset(s)

	var deletions []Call
	for _, label := range labels {
		filter := "attr.label=" + label
		s = s.line(terminal.Commandf("aws kms describe-key --key-id %s 2>&1 | grep 'NotFoundException.*does not exist'", label))
		if !p.needsShell(userService) {
			s = s.line(terminal.Commandf("%s key list --cluster-id %s --filter %s | grep key-reference",
				terminal.Shell(p.asAdmin())+p.tool(), p.target, filter))
		}

		deletion := change{"key delete", []any{"Filter", filter}}
		deletions = append(deletions, deletion.call(string(asUser+p.tool()), "ClusterId", p.target))
	}
	return p.resetPassword(s, deletions...)
}
