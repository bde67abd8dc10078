package devrun

import (
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/services/kms/keyspec"
)

// keyNeed is the kind of key that a request can use. The zero value means any kind.
type keyNeed struct {
	spec   types.KeySpec
	usage  types.KeyUsageType
	others string // the specs that would work too
}

// anyKeyPair is a guess for GetPublicKey, which has no algorithm.
var anyKeyPair = keyNeed{types.KeySpecEccNistP256, types.KeyUsageTypeSignVerify, "any asymmetric spec and usage"}

var symmetricKey = keyNeed{spec: types.KeySpecSymmetricDefault, usage: types.KeyUsageTypeEncryptDecrypt}

// needOf returns the kind of key that a KMS request requires.
func needOf(e *audit.Event) keyNeed {
	switch {
	case e.Name == "GetPublicKey":
		return anyKeyPair
	case strings.HasPrefix(e.Name, "GenerateDataKey"):
		return symmetricKey
	}

	if algorithms := requestTexts(e, algorithmMembers...); len(algorithms) > 0 {
		return needOfAlgorithm(algorithms[0])
	}
	return keyNeed{}
}

// needOfKey is needOf for one key of the request. ReEncrypt has two, each with its own algorithm.
func needOfKey(e *audit.Event, key keyReference) keyNeed {
	for _, side := range []string{"destination", "source"} {
		names, algorithms := requestTexts(e, side+"KeyId"), requestTexts(e, side+"EncryptionAlgorithm")
		if len(names) > 0 && len(algorithms) > 0 && parseReference(names[0], scopeOf(e)) == key {
			return needOfAlgorithm(algorithms[0])
		}
	}
	return needOf(e)
}

var algorithmMembers = []string{
	"encryptionAlgorithm", "signingAlgorithm", "macAlgorithm", "keyAgreementAlgorithm", "encapsulationAlgorithm",
}

func needOfAlgorithm(algorithm string) keyNeed {
	var need keyNeed
	var others []string

	for _, spec := range keyspec.All() {
		for _, usage := range spec.Usages() {
			switch {
			case !keyspec.AlgorithmsOf(spec.Name, usage).Include(algorithm):
			case need.spec == "":
				need = keyNeed{spec: spec.Name, usage: usage}
			default:
				others = append(others, string(spec.Name))
			}
		}
	}

	need.others = strings.Join(others, ", ")
	return need
}

// seedLines returns the fields of a key in a seed file, without their indentation.
func (n keyNeed) seedLines() []string {
	if n == (keyNeed{}) || n == symmetricKey {
		return nil
	}

	spec := "spec: " + string(n.spec)
	if n.others != "" {
		spec += " # or " + n.others
	}
	return []string{spec, "usage: " + string(n.usage)}
}

func (n keyNeed) String() string {
	text := fmt.Sprintf("spec %s and usage %s", n.spec, n.usage)
	if n.others != "" {
		text += " (or " + n.others + ")"
	}
	return text
}

// namedNeed is what a request has needed of the key with an ID or alias.
type namedNeed struct {
	name string
	need keyNeed
}

// bestNeed returns the newest need of a key, but prefers an algorithm to a guess.
func bestNeed(needs tally[namedNeed], name string) keyNeed {
	var best keyNeed
	for _, n := range needs {
		if n.value.name == name && (n.value.need != anyKeyPair || best == keyNeed{}) {
			best = n.value.need
		}
	}
	return best
}
