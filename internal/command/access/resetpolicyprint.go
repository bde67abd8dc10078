package access

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// policyReset is a response of ResetKeyPolicy.
type policyReset struct {
	operator.ResetKeyPolicyOutput
	replaces bool // the operator has supplied the new policy
	sessions target.Sessions
}

func (r *policyReset) scope() arn.Scope {
	key, _ := arn.Parse(r.KeyArn) // the server has written it
	return key.Scope()
}

// record returns the result for --json.
func (r *policyReset) record(changed bool) cli.Object {
	result := cli.Object{
		"keyArn": r.KeyArn, "keyState": r.KeyState, "changed": changed, "obstacle": r.Obstacle,
		"oldPolicy": r.OldPolicy, "oldAdministrators": r.OldAdministrators,
		"newPolicy": r.NewPolicy, "newAdministrators": r.NewAdministrators,
	}

	if session := r.sessions.Command(r.scope()); session != "" {
		result["sessionCommand"] = session
	}
	if r.Next != nil {
		result["nextCommand"] = r.nextCommand()
		result["recreatedPrincipals"] = r.Next.Recreated
		result["removedPrincipals"] = r.Next.Removed
	}
	return result
}

// description shows the key's policy, and how it would change.
func (r *policyReset) description() string {
	var text strings.Builder
	fmt.Fprintf(&text, "Key %s is %s.\n\nCurrent policy:\n%s", r.KeyArn, r.KeyState, formatPolicy(r.OldPolicy))

	if len(r.OldAdministrators) == 0 {
		text.WriteString("\nNobody can change this policy.\n")
	} else {
		text.WriteString("\nPrincipals that can change this policy include:\n" + formatList(r.OldAdministrators))
	}

	switch {
	case !r.Changes:
	case r.replaces:
		text.WriteString("\nNew policy:\n" + formatPolicy(r.NewPolicy))
	default:
		statements := statementsOf(r.NewPolicy)
		text.WriteString("\nNew statement:\n" + formatJSON(statements[len(statements)-1]))
	}
	return text.String()
}

// obstacle returns the error for a reset that the server has declined, or nil.
func (r *policyReset) obstacle() error {
	const replace = "write a complete policy to a file, and add --policy FILE"
	var why, hint string

	switch {
	case r.Obstacle == "":
		return nil
	case r.Obstacle == operator.ObstacleManageable:
		why = "the key can still be managed by " + strings.Join(r.OldAdministrators, ", ")
		hint = "have one of them call PutKeyPolicy, or add --force"
	case r.Obstacle == operator.ObstacleStillLocked && r.replaces:
		why = "nobody could change the new policy either"
		hint = "allow kms:PutKeyPolicy for " + arn.Root(r.scope().Account) + " in the file, and do not deny it"
	case r.Obstacle == operator.ObstacleStillLocked:
		why = "a Deny in the current policy would override the new statement"
		hint = replace
	case r.replaces:
		why = "the new policy is invalid: " + r.Reason
		hint = "correct the file, and run the command again"
	default:
		why = r.Reason
		hint = replace
	}
	return cli.Hinted(errors.New("the key policy was not changed: "+terminal.Visible(why)), hint)
}

// conclusion says who can manage the key now, and what to do next.
func (r *policyReset) conclusion() string {
	var text strings.Builder
	if r.Changes {
		text.WriteString("\nChanged the key policy. The audit log has the previous one.\n")
	} else {
		text.WriteString("\nThe key policy was already reset.\n")
	}

	account := r.scope().Account
	fmt.Fprintf(&text, "These administrators of account %s can now grant any access to the key:\n%s",
		account, formatList(r.NewAdministrators))

	onlyRoot := len(r.NewAdministrators) == 1 && r.NewAdministrators[0] == arn.Root(account)
	if onlyRoot && r.sessions.Command(r.scope()) == "" {
		text.WriteString("To get an access key for the root user, run keyward admin recover " +
			"with --account " + account + ".\n")
	}
	if !r.replaces {
		text.WriteString("\n" + r.nextStep())
	}
	return text.String() + r.stateWarning()
}

func (r *policyReset) nextStep() string {
	if r.Next == nil {
		return "PutKeyPolicy no longer accepts some of the existing statements. " +
			"As one of these administrators, get the policy, correct it, and put it again:\n  " +
			r.inAccount(r.awsCommand("get-key-policy", "--policy-name", "default", "--output", "text", "--query", "Policy")) + "\n"
	}

	text := "The reset itself grants no access to data. "
	if len(r.Next.Recreated) > 0 {
		text += "These were deleted and created again:\n" + formatList(r.Next.Recreated) +
			"The command below gives them the access that their predecessors had.\n"
	} else {
		text += "To grant access, add statements to the policy below.\n"
	}

	if len(r.Next.Removed) > 0 {
		text += "It removes these deleted principals. To keep one, create it and repeat the reset first:\n" +
			formatList(r.Next.Removed)
	}
	if r.Next.AllowsEnabling {
		text += "It also lets the account enable the key.\n"
	}

	who := "as one of these administrators"
	if r.sessions.Command(r.scope()) != "" {
		who = "in this shell. It opens a session as the account's root user"
	}
	return text + "Review it, and run it " + who + ":\n\n  " + r.inAccount(r.nextCommand()) + "\n"
}

// nextCommand specifies --policy-name, because older versions of the AWS CLI require it.
func (r *policyReset) nextCommand() string {
	return r.awsCommand("put-key-policy", "--policy-name", "default", "--policy", r.Next.Document)
}

func (r *policyReset) awsCommand(operation string, flags ...string) string {
	words := []string{"aws", "kms", operation, "--region", r.scope().Region, "--key-id", r.KeyArn}
	return terminal.Command(append(words, flags...)...)
}

func (r *policyReset) inAccount(command string) string { return r.sessions.Wrap(r.scope(), command) }

// stateWarning returns "" unless the key's state needs another step.
func (r *policyReset) stateWarning() string {
	var warning, operations string
	command := r.awsCommand("enable-key")

	switch {
	case r.DeletionDate != nil:
		warning = "The key will still be deleted on " + r.DeletionDate.UTC().Format(time.DateOnly) + ". To keep it"
		operations = "CancelKeyDeletion and EnableKey"
		command = r.awsCommand("cancel-key-deletion") + " && " + command
	case r.KeyState == types.KeyStateDisabled:
		warning = "The key is still disabled. To use it"
		operations = "EnableKey"
	default:
		return ""
	}

	if r.Next == nil || !r.Next.AllowsEnabling {
		return "\n" + warning + ", allow and call " + operations + ".\n"
	}
	return "\n" + warning + ", run this afterwards:\n\n  " + r.inAccount(command) + "\n"
}

func formatList(names []string) (text string) {
	for _, name := range names {
		text += "  " + terminal.Visible(name) + "\n"
	}
	return text
}

// formatPolicy indents a policy so that it can be saved and edited for --policy.
func formatPolicy(document string) string { return formatJSON([]byte(document)) }

func formatJSON(value []byte) string {
	var indented bytes.Buffer
	if json.Indent(&indented, value, "  ", "  ") != nil {
		return "  " + terminal.Visible(string(value)) + "\n"
	}
	return "  " + terminal.JSON(indented.String()) + "\n"
}

// statementsOf requires a policy in the form that the server writes.
func statementsOf(document string) []json.RawMessage {
	var parsed struct{ Statement []json.RawMessage }
	_ = json.Unmarshal([]byte(document), &parsed)
	return parsed.Statement
}
