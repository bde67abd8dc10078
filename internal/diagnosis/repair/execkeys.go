package repair

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"reflect"
	"slices"

	"keyward/internal/diagnosis"
	"keyward/internal/hsm/hsmproto"
)

// impact contains the KMS keys whose key material a command selects.
type impact struct {
	keys    diagnosis.KeySet
	unknown error  // why the server could not tell
	label   string // of the key in the HSMs, once kmsuser has logged in
}

func (i impact) isNone() bool { return i.unknown == nil && i.keys.Empty() }

// name describes an impact with at most one key.
func (i impact) name() string {
	switch {
	case len(i.keys.Keys) > 0:
		return keyNames(i.keys)[0]
	case i.keys.Hidden:
		return "a KMS key that you may not describe"
	default:
		return fmt.Sprintf("any KMS key that uses the HSM key %q", i.label)
	}
}

func (e *execution) findImpact(ctx context.Context, query *hsmproto.FindKeysRequest) (i impact) {
	if query == nil {
		return i
	}
	filter, err := hsmproto.Marshal(query)
	if err != nil {
		return impact{unknown: err}
	}

	in := struct {
		CustomKeyStoreId string
		Filter           []byte
	}{e.store.id(), filter}
	i.unknown = e.call(ctx, "FindKeyMaterial", &in, &i.keys)
	return i
}

// describe returns a warning, unless the impact is none.
func (e *execution) describe(i impact) []string {
	verb := "changes"
	if e.command.Change.Deletes {
		verb = "DELETES"
	}

	switch names := keyNames(i.keys); {
	case i.isNone():
		return nil
	case i.unknown != nil && i.label == "":
		return []string{fmt.Sprintf("Warning: it is not known yet whether this %s the key material "+
			"of a KMS key (%v)", verb, i.unknown)}
	case len(names) > 1:
		return []string{fmt.Sprintf("Warning: the filter must select one key, but matches the key "+
			"material of %s and others.", names[0])}
	default:
		return []string{fmt.Sprintf("Warning: this %s the key material of %s.", verb, i.name())}
	}
}

func (e *execution) confirm(ctx context.Context, i impact) error {
	switch {
	case e.command.Confirm == nil || i.isNone():
		return nil
	case e.command.Change.Deletes:
		return e.command.Confirm(ctx, "Applications cannot use a KMS key without its key material. Delete it?")
	default:
		return e.command.Confirm(ctx, "Applications may depend on this key material. Change it?")
	}
}

// asksLater reports whether the question can wait until the key is known, without causing downtime.
func (e *execution) asksLater() bool { return e.planned.unknown != nil && !e.isDisruptive() }

// protectKey returns the key of kmsuser that the command selects, if any, once a backup contains it.
// The plan is not enough for that, because KMS could create keys until it was disconnected.
func (e *execution) protectKey(ctx context.Context) (*hsmproto.Key, error) {
	key, err := e.findKey(ctx, e.command.Change.Filter...)
	if err != nil || key == nil || key.Owner != "kmsuser" {
		return nil, err
	}

	if key.Class == hsmproto.ClassSecret && len(key.ID) > 0 {
		e.actual = e.findImpact(ctx, &hsmproto.FindKeysRequest{ID: &key.ID})
		e.actual.label = key.Label
	}
	if err := e.compareWithPlan(ctx); err != nil {
		return nil, err
	}

	backup, err := e.backUp(ctx, e.store, key.ID)
	if err != nil {
		return nil, err
	}
	e.say("Cluster backup %s contains the key material.", backup)
	return key, nil
}

// compareWithPlan keeps the command from touching a KMS key to which the operator has not agreed.
func (e *execution) compareWithPlan(ctx context.Context) error {
	asPlanned := e.actual.unknown == nil && reflect.DeepEqual(e.actual.keys, e.planned.keys)
	if asPlanned || e.actual.isNone() {
		return nil
	}
	e.say("%s", e.describe(e.actual)[0])

	switch {
	case !e.isDisruptive():
		return e.confirm(ctx, e.actual)
	case e.command.Confirm != nil && e.planned.unknown == nil:
		return &Error{"its filter may select a KMS key that the plan did not name", "run the command again"}
	default:
		return nil
	}
}

// findKey is not interrupted, so that kmsuser is logged out before KMS connects.
func (e *execution) findKey(ctx context.Context, filter ...string) (*hsmproto.Key, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()

	return e.HSMs.FindKey(ctx, e.store.clusterID(), e.password, filter...)
}

// assessDamage sets undo if KMS can no longer use a key as it could before.
func (e *execution) assessDamage(ctx context.Context, before *hsmproto.Key) error {
	filter := fmt.Sprintf("key-reference=%#016x", before.Reference)
	setAttribute := func(name, value string) string {
		words := []string{"--", "key", "set-attribute", "--filter", filter, "--name", name, "--value", value}
		return e.store.command("exec", slices.Concat(e.LoginFlags, words)...)
	}

	var key []string
	if keys := e.actual.keys.Keys; len(keys) > 0 {
		key = []string{"--key", path.Base(keys[0].KeyArn)}
	}
	restore := restoreCommand(e.store.clusterID(), slices.Concat(key, e.LoginFlags)...)

	switch after, err := e.findKey(ctx, filter); {
	case err != nil:
		reason := fmt.Sprintf("checking whether %s still works: %v", e.actual.name(), err)
		return &Error{reason, "run keyward doctor; if the key material is missing: " + restore}
	case after == nil:
		e.undo = restore
	case !bytes.Equal(before.ID, after.ID):
		e.undo = setAttribute("id", fmt.Sprintf("%#x", before.ID))
	case before.Attributes["encrypt"] && !after.Attributes["encrypt"]:
		e.undo = setAttribute("encrypt", "true")
	case before.Attributes["decrypt"] && !after.Attributes["decrypt"]:
		e.undo = setAttribute("decrypt", "true")
	}
	return nil
}

func (e *execution) reportDamage() {
	if e.undo != "" {
		e.say("Warning: %s no longer works. To restore it:", e.actual.name())
		_, _ = fmt.Fprintln(e.Progress, " ", e.undo)
	}
}
