package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/terminal"
)

// keysIn returns the ARNs of the store's KMS keys in a state.
func (c *chain) keysIn(state kmstypes.KeyState) []string {
	var all []string
	for _, k := range c.Keys.Value {
		if k.KeyState == state {
			all = append(all, aws.ToString(k.Arn))
		}
	}
	return all
}

// listed is the maximum number of keys that a sentence names.
const listed = 3

func list(ids []string) string {
	if len(ids) > listed {
		return strings.Join(ids[:listed], ", ") + fmt.Sprintf(" and %d others", len(ids)-listed)
	}
	return strings.Join(ids, ", ")
}

func keyID(keyARN string) string { return keyARN[strings.LastIndexByte(keyARN, '/')+1:] }

func (c *chain) keyName(id string) string { return arn.KeyWithAlias(id, c.Aliases[id]) }

// keyNames names KMS keys for a sentence. Those with an alias are first, because a list may be cut short.
func (c *chain) keyNames(ids []string) []string {
	var named, others []string
	for _, id := range ids {
		if c.Aliases[id] == "" {
			others = append(others, id)
		} else {
			named = append(named, c.keyName(id))
		}
	}
	return append(named, others...)
}

func materialDeleted(c *chain) []found {
	lost := make(map[string]bool) // keyward knows these before its next inventory makes them Unavailable
	for _, m := range c.Lost.Value.Material {
		lost[m.KeyId] = true
	}
	var ids []string
	for _, k := range c.Keys.Value {
		if id := keyID(aws.ToString(k.Arn)); k.KeyState == kmstypes.KeyStateUnavailable || lost[id] && k.KeyState != kmstypes.KeyStatePendingDeletion {
			ids = append(ids, id)
		}
	}
	if !c.connected() || len(ids) == 0 {
		return nil
	}
	f := found{sentence: fmt.Sprintf("The HSMs are missing the key material for %s: %s.",
		count(len(ids), "KMS key"), list(c.keyNames(ids)))}
	if len(c.keysIn(kmstypes.KeyStateUnavailable)) > 0 {
		f.evidence = []Evidence{c.Keys.evidence("KeyState Unavailable, although the key store is CONNECTED")}
	}
	if c.insertsKeys() {
		c.insertMaterial(&f, ids)
	} else {
		f.needs = needs{reconnect: true, restore: &restoration{lost: true}}
	}
	return []found{f}
}

// keyIn returns a function that finds the key of the diagnosis in one of the WithdrawnStates.
func keyIn(states ...kmstypes.KeyState) func(*chain) []found {
	return func(c *chain) []found {
		if c.Key == nil || !slices.Contains(states, c.Key.Metadata.KeyState) {
			return nil
		}
		return []found{c.Key.withdrawal()}
	}
}

// withdrawal returns the finding about a key that is Withdrawn.
func (k *Key) withdrawal() found {
	id := aws.ToString(k.Metadata.KeyId)
	f := found{evidence: []Evidence{newEvidence("kms:DescribeKey", k.Read, "KeyState "+string(k.Metadata.KeyState))}}
	enable := AWSCall("kms", "EnableKey", "KeyId", id)
	var step Step
	var what string
	switch k.Metadata.KeyState {
	case kmstypes.KeyStateDisabled:
		f.sentence, what = k.Name+" is disabled.", "disabled the key"
		step = Step{Purpose: "Enable " + k.Name + "."}.with(enable)
	case kmstypes.KeyStatePendingImport:
		f.sentence, what = k.Name+" has no key material.", "deleted the key material, if any was imported"
		step = Step{Waits: true, Purpose: "Import the key material for " + k.Name +
			". Existing ciphertexts can be decrypted only with the original key material."}
	default:
		f.sentence, what = k.Name+" will be deleted after its replicas.", "scheduled the key's deletion"
		if when := k.Metadata.DeletionDate; when != nil {
			f.sentence = fmt.Sprintf("%s will be deleted on %s.", k.Name, date(*when))
		}
		step = Step{Purpose: "Cancel the deletion of " + k.Name + ", and enable it."}.with(AWSCall("kms", "CancelKeyDeletion", "KeyId", id), enable)
	}
	authors := k.authors(what)
	f.blame(act{text: authors}, k.Changes)
	step.Purpose += " " + authors
	f.needs.steps = []Step{step}
	if k.Metadata.KeyState == kmstypes.KeyStatePendingImport {
		f.needs.steps = append(f.needs.steps, k.importedMaterialSteps()...)
	}
	return f
}

func keyDenied(c *chain) []found {
	if c.Key == nil || c.Key.Denied == "" {
		return nil
	}
	return []found{{
		sentence: fmt.Sprintf("You are not allowed to encrypt with %s.",
			c.Key.Name), evidence: []Evidence{newEvidence("kms:Encrypt, dry run", c.Key.Read, c.Key.Denied)},
		needs: needs{advice: []string{"If you need the key, ask its owner for kms:Encrypt permission through the key " +
			"policy, an IAM policy or a grant."}},
	}}
}

const keyFailsID = "key-fails"

// keyFails finds a key that is Enabled, but cannot be used. Other findings cover external keys, and material that is known to be lost.
func keyFails(c *chain) []found {
	if c.Key == nil || c.Key.Use.Value == nil || !c.reachesKey() || c.external() {
		return nil
	}
	id := aws.ToString(c.Key.Metadata.KeyId)
	if slices.ContainsFunc(c.Lost.Value.Material, func(m LostMaterial) bool { return m.KeyId == id }) {
		return nil
	}
	f := found{
		sentence: fmt.Sprintf("%s is Enabled, but %s fails.", c.Key.Name, strings.TrimPrefix(c.Key.Use.Source, "kms:")),
		evidence: []Evidence{c.Key.Use.evidence(c.Key.Use.Value.Message)},
		needs: needs{advice: []string{
			"Run the doctor again in a minute: the HSMs may be starting.",
			"If the KMS key still fails, inspect the HSM key labeled with its ARN. " +
				"The HSM key must exist, and its encrypt and decrypt attributes must be true. " +
				"Only kmsuser can set these attributes, and only while the key store is disconnected.",
		}},
	}
	if c.storeless() {
		f.needs.advice = []string{"Run the doctor again in a minute. " +
			"If the key still fails, check the keyward server log for the cause. On AWS, contact AWS Support."}
	}
	return []found{f}
}

// storeless reports whether the chain stands for the keys that are in no key store.
func (c *chain) storeless() bool { return c.Entry.CustomKeyStoreId == nil }

// reachesKey reports whether a use of the key says anything about the key itself.
func (c *chain) reachesKey() bool { return c.storeless() || c.connected() }

// keyLink returns the link of the key that the diagnosis is about. It is well only if the key was used.
func (c *chain) keyLink(all []found) Link {
	l := Link{Name: LinkKey, State: StateWell, Source: "kms:DescribeKey", At: &c.Key.Read}
	if l.apply(all) {
		return l
	}
	l.Text = fmt.Sprintf("%s is %s", c.Key.Name, c.Key.Metadata.KeyState)
	switch {
	case c.Key.Metadata.KeyState != kmstypes.KeyStateEnabled:
		l.State = StateCutOff
	case c.Key.Use.Value != nil:
		l.State, l.Text = StateCutOff, l.Text+", but a test request failed"
	case !c.keyWorks():
		l.State, l.Text = StateUnknown, l.Text+", but could not be tested"
	}
	return l
}

// keyUnknown lists what the use of the key did not show.
func (c *chain) keyUnknown() (all []Unknown) {
	if c.Key == nil || !c.reachesKey() {
		return nil
	}
	subject := "whether the key "
	if c.external() {
		subject = "whether the external key "
	}
	if m := c.Key.Use.Missing; m != nil {
		again := terminal.Command("keyward", "doctor", "--key", aws.ToString(c.Key.Metadata.KeyId))
		if c.storeless() && c.Key.Metadata.KeySpec != kmstypes.KeySpecSymmetricDefault {
			again = ""
		}
		all = append(all, Unknown{Link: LinkKey, Why: subject + "works: " + m.Why, Remedy: cmp.Or(m.Remedy, again), Code: m.UnknownCode()})
	}
	if m := c.Key.OnlyEncrypted; m != nil {
		all = append(all, Unknown{Link: LinkKey, Why: subject + "decrypts: " + m.Why, Remedy: m.Remedy, Code: m.UnknownCode(), Optional: true})
	}
	return all
}

// orphans finds material whose KMS key is deleted. KMS tries once to delete the material, and fails if the store is not
// connected then. An event about that proves nothing about the key of today: a backup of KMS's database may have brought it back.
func orphans(c *chain) []found {
	f := found{}
	for _, key := range c.Deleted.Value {
		if !slices.Contains(c.Material.Value, key) {
			continue
		}
		f.needs.orphans = append(f.needs.orphans, key)
		f.evidence = append(f.evidence, c.Deleted.evidence("no KMS key "+key))
		f.evidence = append(f.evidence, c.Material.evidence("label "+key))
		if at := slices.IndexFunc(c.Events.Value, func(e Event) bool { return e.Orphaned && e.Key == key }); at >= 0 {
			f.evidence = append(f.evidence, c.eventEvidence(&c.Events.Value[at]))
		}
	}
	if len(f.needs.orphans) == 0 {
		return nil
	}
	f.sentence = fmt.Sprintf("The HSMs still contain key material for %s.", count(len(f.needs.orphans), "deleted KMS key"))
	return []found{f}
}

// unverifiedOrphans begins the note about key material that KMS failed to delete and that the
// doctor cannot look for. It is not a finding, because an operator may have deleted it since.
const unverifiedOrphans = "whether the HSMs still contain orphaned key material"

// materialWithNote returns Material. If it is missing, the reason mentions possible orphans.
func (c *chain) materialWithNote() Fact[[]string] {
	material := c.Material
	if material.Missing == nil || len(c.Deleted.Value) == 0 {
		return material
	}

	note := *material.Missing
	note.Why = fmt.Sprintf("%s for %s: %s", unverifiedOrphans, count(len(c.Deleted.Value), "deleted KMS key"), note.Why)
	material.Missing = &note
	return material
}
