package cloudhsmcli

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
)

// booleans are the boolean attributes in the order of AWS's output (CloudHSM User Guide, "List keys for a user with
// CloudHSM CLI").
var booleans = []string{
	"encrypt", "decrypt", "token", "always-sensitive", "derive", "destroyable", "extractable", "local", "modifiable",
	"never-extractable", "private", "sensitive", "sign", "trusted", "unwrap", "verify", "wrap", "wrap-with-trusted",
}

func isBoolean(name string) bool { return slices.Contains(booleans, name) }

const (
	coverageFull    = "full"
	coveragePartial = "partial"
	coverageSession = "session"
)

// keyOutput is a key in the output of `key list`.
type keyOutput struct {
	Reference  string   `json:"key-reference"`
	Info       *keyInfo `json:"key-info,omitempty"` // only with --verbose
	Attributes object   `json:"attributes"`
}

type keyInfo struct {
	Owners       []keyUser       `json:"key-owners"`
	SharedUsers  []keyUser       `json:"shared-users"`
	QuorumValues keyQuorumValues `json:"key-quorum-values"`
	Coverage     string          `json:"cluster-coverage"`
}

type keyUser struct {
	Username string `json:"username"`
	Coverage string `json:"key-coverage"`
}

type keyQuorumValues struct {
	Manage int `json:"manage-key-quorum-value"`
	Use    int `json:"use-key-quorum-value"`
}

func summarize(key hsmproto.Key) keyOutput {
	return keyOutput{
		Reference:  reference(key.Reference),
		Attributes: object{{"label", key.Label}},
	}
}

// describe returns all information on a key. hsms are all HSMs of the cluster.
func describe(key hsmproto.Key, hsms []string) keyOutput {
	where := coverage(key.CoveredHsms, hsms)
	if key.Session {
		where = coverageSession
	}
	var quorum keyQuorumValues
	if key.Quorum != nil {
		quorum = keyQuorumValues(*key.Quorum)
	}
	return keyOutput{
		Reference: reference(key.Reference),
		Info: &keyInfo{
			Owners:       keyUsers(key.Owner),
			SharedUsers:  keyUsers(key.SharedWith...),
			QuorumValues: quorum,
			Coverage:     where,
		},
		Attributes: attributes(key),
	}
}

func attributes(key hsmproto.Key) object {
	list := object{
		{"key-type", typeName(key.Type)},
		{"label", key.Label},
		{"id", hexadecimal(key.ID)},
		{"check-value", hexadecimal(key.CheckValue)},
		{"class", key.Class},
	}
	for _, name := range booleans {
		list = append(list, member{name, key.Attributes[name]})
	}
	list = append(list, member{"key-length-bytes", key.Length})
	at := len(list)
	if key.Type == hsmproto.TypeMLDSA { // AWS prints the algorithm among the boolean attributes
		at = slices.IndexFunc(list, func(m member) bool { return m.name == "sensitive" })
	}
	return append(slices.Insert(list, at, pairDetails(key)...), templates(key)...)
}

// typeName returns the name of a key type in AWS's CLI.
func typeName(keyType string) string {
	if keyType == hsmproto.TypeEd25519 {
		return hsmproto.TypeEC
	}
	return keyType
}

// pairAttributes are the attributes of pairs that are part of their public key.
var pairAttributes = []string{"public-exponent", "modulus", "modulus-size-bits", "ec-point", "curve", "mldsa-algorithm"}

// pairDetails returns the pairAttributes of a key. Secret keys have none.
func pairDetails(key hsmproto.Key) object {
	if len(key.Public) == 0 || key.Class == hsmproto.ClassCertificate {
		return nil
	}
	if parsed, err := x509.ParsePKIXPublicKey(key.Public); err == nil {
		if k, ok := parsed.(*rsa.PublicKey); ok {
			return object{
				{"public-exponent", fmt.Sprintf("0x%06x", k.E)}, {"modulus", hexadecimal(k.N.Bytes())}, {"modulus-size-bits", k.N.BitLen()},
			}
		}
	}
	if point := hsmkey.PublicEd25519(key.Public); point != nil {
		return curveDetails(point, edwards25519)
	}
	if k := hsmkey.PublicMLDSA(key.Public); k != nil {
		return object{{"mldsa-algorithm", k.Parameters().String()}}
	}
	k, err := ecc.ParsePublic(key.Public)
	if err != nil {
		return nil
	}
	return curveDetails(k.Point(), k.Curve())
}

func curveDetails(point []byte, curve ecc.Curve) object {
	point, err := asn1.Marshal(point) // an OCTET STRING, as in PKCS #11
	if err != nil {
		return nil
	}
	return object{{"ec-point", hexadecimal(point)}, {"curve", nameOf(curve)}}
}

// keyUsers returns users with full coverage, because a key's owner and users are replicated with it.
func keyUsers(names ...string) []keyUser {
	users := make([]keyUser, len(names))
	for i, name := range names {
		users[i] = keyUser{name, coverageFull}
	}
	return users
}

func coverage(covered, hsms []string) string {
	for _, hsm := range hsms {
		if !slices.Contains(covered, hsm) {
			return coveragePartial
		}
	}
	return coverageFull
}

func reference(n uint64) string { return fmt.Sprintf("0x%016x", n) }

func hexadecimal(b []byte) string { return "0x" + hex.EncodeToString(b) }

// object is a JSON object with ordered members.
type object []member

type member struct {
	name  string
	value any
}

// MarshalJSON implements json.Marshaler.
func (o object) MarshalJSON() ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	out.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			out.WriteByte(',')
		}
		if err := encoder.Encode(m.name); err != nil {
			return nil, err
		}
		out.WriteByte(':')
		if err := encoder.Encode(m.value); err != nil {
			return nil, err
		}
	}
	out.WriteByte('}')
	return out.Bytes(), nil
}

// parseAttributes parses "name=value" pairs of a new key: the id and boolean attributes.
func parseAttributes(pairs []string, id *[]byte, set *map[string]bool) error {
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || !parseAttribute(name, value, id, set) {
			return failf("Invalid attribute: %s", pair)
		}
	}
	return nil
}

func parseAttribute(name, value string, id *[]byte, set *map[string]bool) (ok bool) {
	if name == "id" {
		*id, ok = parseHex(value)
		return ok
	}
	on, ok := parseBoolean(value)
	if !ok || !isBoolean(name) {
		return false
	}
	if *set == nil {
		*set = make(map[string]bool)
	}
	(*set)[name] = on
	return true
}
