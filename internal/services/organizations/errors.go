package organizations

import (
	"errors"

	"keyward/internal/base/fault"
)

// AWS's errors.
var (
	errNotInUse = fault.New("AWSOrganizationsNotInUseException", "Your account is not a member of an organization.")
	errDenied   = fault.New("AccessDeniedException", "You don't have permissions to access this resource.")

	errAlreadyInOrganization = fault.New("AlreadyInOrganizationException",
		"The AWS account is already a member of an organization.")
	errTypeEnabled = fault.New("PolicyTypeAlreadyEnabledException", "The specified policy type is already enabled.")

	errAccountNotFound = fault.New("AccountNotFoundException", "You specified an account that doesn't exist.")
	errChildNotFound   = fault.New("ChildNotFoundException", "You specified a child that doesn't exist.")
	errParentNotFound  = fault.New("ParentNotFoundException", "You specified a parent that doesn't exist.")
	errPolicyNotFound  = fault.New("PolicyNotFoundException", "You specified a policy that doesn't exist.")
	errRootNotFound    = fault.New("RootNotFoundException", "You specified a root that doesn't exist.")
	errTargetNotFound  = fault.New("TargetNotFoundException", "You specified a target that doesn't exist.")
	errStatusNotFound  = fault.New("CreateAccountStatusNotFoundException",
		"We can't find a create account request with the CreateAccountRequestId that you specified.")

	errAlreadyClosed   = fault.New("AccountAlreadyClosedException", "The provided account is already closed.")
	errCloseManagement = violation("You cannot close the management account.")

	errDuplicatePolicy = fault.New("DuplicatePolicyException",
		"A policy with the specified name and type already exists.")
	errMalformed = fault.New("MalformedPolicyDocumentException",
		"The provided policy document does not meet the requirements of the specified policy type.")
	errPolicyInUse = fault.New("PolicyInUseException", "The policy is attached to one or more entities. "+
		"You must detach it from all roots, OUs, and accounts before performing this operation.")
	errImmutable       = invalid("You can't modify a policy that is managed by AWS.")
	errPolicySize      = violation("You have exceeded the maximum policy size.")
	errTooManyPolicies = violation("You have exceeded the number of policies that you can have in an organization.")

	errAttached = fault.New("DuplicatePolicyAttachmentException",
		"The selected policy is already attached to the specified target.")
	errNotAttached = fault.New("PolicyNotAttachedException",
		"The policy isn't attached to the specified target in the specified root.")
	errTooManyAttached = violation("You have attached the maximum number of policies to the target.")
	errLastAttached    = violation("You cannot remove the last policy attached to the specified target. " +
		"You must have at least one attached at all times.")

	errDuplicateTag = invalid("Tag keys must be unique among the tags attached to the same entity.")
	errSystemTag    = invalid("You can't add, edit, or delete system tag keys because they're reserved for AWS use.")
	errTooManyTags  = violation("You have exceeded the number of tags allowed on this resource.")
)

// errUpgradeUnfinished keeps a guardrail from being ignored by some nodes.
var errUpgradeUnfinished = violation("The organization cannot be changed until the upgrade of all nodes has finished. " +
	"Run keyward doctor to see the remaining nodes.")

func invalid(message string) *fault.Error { return fault.New("InvalidInputException", "%s", message) }

func violation(message string) *fault.Error {
	return fault.New("ConstraintViolationException", "%s", message)
}

func unsupported(what string) *fault.Error { return invalid("keyward does not support " + what + ".") }

// orNotFound replaces fault.ErrNotFound with the API's error.
func orNotFound(err error, notFound *fault.Error) error {
	if errors.Is(err, fault.ErrNotFound) {
		return notFound
	}
	return err
}
