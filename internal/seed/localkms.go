package seed

import (
	"cmp"
	"encoding/pem"
	"errors"
	"reflect"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"go.yaml.in/yaml/v4"

	"keyward/internal/base/crypto/pkcs8"
	"keyward/internal/base/secret"
	"keyward/internal/base/usertext"
	"keyward/internal/services/kms/keyspec"
)

// localKeys is the field Keys in a seed file of local-kms (github.com/nsmithuk/local-kms, "Seeding file format"). File explains the tags.
type localKeys struct {
	place
	Symmetric struct {
		place
		AES  []localSecret `seed:"Aes"`
		HMAC []localSecret `seed:"Hmac"`
	} `seed:"Symmetric"`
	Asymmetric struct {
		place
		RSA []localPair `seed:"Rsa"`
		ECC []localPair `seed:"Ecc"`
	} `seed:"Asymmetric"`
}

type localSecret struct {
	place
	Metadata        localMetadata  `seed:"Metadata,required" form:"an object with KeyId"`
	BackingKeys     []secret.Bytes `seed:"BackingKeys"`
	NextKeyRotation string         `seed:"NextKeyRotation"`
}

type localPair struct {
	place
	Metadata localMetadata `seed:"Metadata,required" form:"an object with KeyId and KeyUsage"`
	PEM      secret.Bytes  `seed:"PrivateKeyPem,required" max:"16384" form:"a private key in PEM"`
}

type localMetadata struct {
	place
	ID          string             `seed:"KeyId,required" pattern:"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|mrk-[0-9a-f]{32}" form:"a UUID such as 1234abcd-12ab-34cd-56ef-1234567890ab, in lower case"`
	Description *string            `seed:"Description" max:"8192" form:"at most 8192 characters"`
	Spec        string             `seed:"KeySpec"` // counts only for HMAC keys
	Usage       types.KeyUsageType `seed:"KeyUsage"`
	Origin      types.OriginType   `seed:"Origin"`
}

// localVersion2 is a key in the format "Version: 2", which local-kms has since its version 4.
type localVersion2 struct {
	place
	ID       string `seed:"KeyId,required" pattern:"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|mrk-[0-9a-f]{32}" form:"a UUID such as 1234abcd-12ab-34cd-56ef-1234567890ab, in lower case"`
	Metadata struct {
		place
		Description *string            `seed:"Description" max:"8192" form:"at most 8192 characters"`
		Spec        types.KeySpec      `seed:"KeySpec"`
		Usage       types.KeyUsageType `seed:"KeyUsage"`
	} `seed:"Metadata"`
	Material struct {
		place
		BackingKeys []secret.Bytes `seed:"BackingKeys"`
		PEM         secret.Bytes   `seed:"PrivateKeyPem" max:"16384" form:"a private key in PEM"`
	} `seed:"Material,required" form:"an object with BackingKeys or PrivateKeyPem"`
	NextKeyRotation string `seed:"NextKeyRotation"`
}

type localAlias struct {
	place
	Name   string `seed:"AliasName,required" pattern:"alias/[A-Za-z0-9/_-]+" max:"256" form:"alias/ and a name, such as alias/app"`
	Target string `seed:"TargetKeyId,required" max:"256" form:"the KeyId of a key"`
}

// file decodes a whole file. It may have the fields of local-kms beside our own, because that format has no users.
func (d *decoder) file(n *yaml.Node, f *File) {
	whole := field{name: "the file"}
	if !isLocalKMS(n) {
		d.value(n, reflect.ValueOf(f).Elem(), whole)
		return
	}
	var keys localKeys
	var version2 []localVersion2
	var aliases []localAlias
	own := yaml.Node{Kind: yaml.MappingNode, Line: n.Line}
	d.lenient = true
	for _, p := range d.pairs(n, whole) {
		var to any
		switch {
		case p.key.Value == "Aliases":
			to = &aliases
		case p.key.Value == "Version":
			continue // local-kms does not check it either
		case p.key.Value != "Keys":
			own.Content = append(own.Content, p.key, p.value)
			continue
		case firstHas(p.value, "KeyId"):
			to = &version2
		case p.value.Kind == yaml.SequenceNode: // the older format
			to = &keys.Symmetric.AES
		default:
			to = &keys
		}
		d.value(p.value, reflect.ValueOf(to).Elem(), field{name: p.key.Value, mayBeEmpty: true})
	}
	d.lenient = false
	d.value(&own, reflect.ValueOf(f).Elem(), whole)
	for _, k := range keys.Symmetric.AES {
		f.Keys = append(f.Keys, d.symmetricKey(k, types.KeySpecSymmetricDefault))
	}
	for _, k := range keys.Symmetric.HMAC {
		f.Keys = append(f.Keys, d.hmacKey(k))
	}
	for _, k := range slices.Concat(keys.Asymmetric.RSA, keys.Asymmetric.ECC) {
		f.Keys = append(f.Keys, d.asymmetricKey(k))
	}
	for _, k := range version2 {
		f.Keys = append(f.Keys, d.keyOfVersion2(k))
	}
	d.assignAliases(aliases, f.Keys)
}

// isLocalKMS reports whether a file has the field Keys of local-kms, and not our field keys with a capital letter.
func isLocalKMS(file *yaml.Node) bool {
	keys := child(file, "Keys")
	if keys == nil {
		return false
	}
	return keys.Kind == yaml.MappingNode || firstHas(keys, "Metadata") || firstHas(keys, "KeyId")
}

// firstHas reports whether n is a list whose first item has a field.
func firstHas(n *yaml.Node, name string) bool {
	return n.Kind == yaml.SequenceNode && len(n.Content) > 0 && child(n.Content[0], name) != nil
}

// child returns the value of an object's field, or nil.
func child(n *yaml.Node, name string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return resolved(n.Content[i+1])
		}
	}
	return nil
}

// key returns the key for an entry of the file. material is the name of the entry's field for it.
func (m localMetadata) key(entry place, material string) Key {
	at := lines{"": entry.line(""), "id": m.line("KeyId"), "usage": m.line("KeyUsage"), "origin": m.line("Origin"), "material": entry.line(material)}
	return Key{place: place{at, entry.wrong || m.ID == ""}, ID: m.ID, Description: m.Description, Origin: m.Origin}
}

func (d *decoder) symmetricKey(from localSecret, spec types.KeySpec) Key {
	k := from.Metadata.key(from.place, "BackingKeys")
	k.Spec = spec
	canRotate := spec == types.KeySpecSymmetricDefault && k.Origin != types.OriginTypeExternal
	if from.NextKeyRotation != "" && canRotate {
		k.RotationDays = aws.Int(365)
	}
	if k.wrong || len(from.BackingKeys) == 0 {
		return k
	}
	k.Material = from.BackingKeys[0] // stays the same when people add one to simulate a rotation
	if _, err := k.material(); err != nil {
		d.reject(&k, mistake(k.line("material"), "BackingKeys: %v", err))
	}
	return k
}

func (d *decoder) hmacKey(from localSecret) Key {
	name := cmp.Or(types.KeySpec(from.Metadata.Spec), types.KeySpecHmac256)
	if spec, ok := keyspec.Of(name); !ok || !spec.Has(types.KeyUsageTypeGenerateVerifyMac) {
		d.note(mistake(from.Metadata.line("KeySpec"), "KeySpec: write HMAC_224, HMAC_256, HMAC_384 or HMAC_512"))
		from.wrong = true
	}
	return d.symmetricKey(from, name)
}

func (d *decoder) asymmetricKey(from localPair) Key {
	k := from.Metadata.key(from.place, "PrivateKeyPem")
	if k.wrong {
		return k
	}
	spec, der, err := localPrivateKey(from.PEM)
	if err != nil {
		d.reject(&k, mistake(k.line("material"), "PrivateKeyPem: %v", err))
		return k
	}
	k.Spec, k.Usage, k.Material = spec.Name, from.Metadata.Usage, secret.New(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	if !spec.Has(k.Usage) {
		d.reject(&k, mistake(k.line("usage"), "Metadata: this key has the spec %s; write KeyUsage: and %s", spec.Name, oneOf(usagesOf(spec))))
	}
	return k
}

// keyOfVersion2 converts a key to the earlier format, and reads that.
func (d *decoder) keyOfVersion2(from localVersion2) Key {
	m := localMetadata{ID: from.ID, Description: from.Metadata.Description, Usage: from.Metadata.Usage}
	m.lines = lines{"": from.line("KeyId"), "KeyUsage": from.Metadata.line("KeyUsage")}
	entry := place{lines{"": from.line("Material")}, from.wrong}
	if !from.Material.PEM.Empty() {
		return d.asymmetricKey(localPair{entry, m, from.Material.PEM})
	}
	spec := cmp.Or(from.Metadata.Spec, types.KeySpecSymmetricDefault)
	k := d.symmetricKey(localSecret{entry, m, from.Material.BackingKeys, from.NextKeyRotation}, spec)
	if !k.wrong && k.Material.Empty() {
		d.reject(&k, mistake(k.line("material"), "Material: write BackingKeys or PrivateKeyPem"))
	}
	return k
}

func (d *decoder) reject(k *Key, m Mistake) {
	k.wrong = true
	d.note(m)
}

// localPrivateKey returns the first private key in a text as PKCS #8, with its spec.
func localPrivateKey(text secret.Bytes) (*keyspec.Spec, []byte, error) {
	blocks, err := usertext.PEM(text.Expose())
	if err != nil {
		return nil, nil, err
	}
	for _, b := range blocks {
		der := pkcs8.Convert(b.Bytes)
		if spec := specOf(der); spec != nil {
			return spec, der, nil
		}
	}
	return nil, nil, errors.New("this is not a private key that KMS supports; write an RSA or ECC key without a passphrase")
}

// assignAliases adds each alias to its key. local-kms accepts aliases without one, so they are not mistakes.
func (d *decoder) assignAliases(aliases []localAlias, keys []Key) {
	byID := map[string]*Key{}
	for i := range keys {
		if k := &keys[i]; k.ID != "" {
			byID[k.ID] = k
		}
	}
	for _, a := range aliases {
		switch k := byID[a.Target]; {
		case a.wrong:
		case k == nil:
			d.warnings = append(d.warnings, mistake(a.line("TargetKeyId"), "TargetKeyId: the file has no key %q, so %s is left out", a.Target, a.Name))
		default:
			k.Aliases, k.lines["aliases"] = append(k.Aliases, a.Name), a.line("AliasName")
		}
	}
}
