// Package seed creates the keys, aliases, users, roles, key stores and guardrails that a file describes. It calls the APIs of an installation like any
// other client, so the same rules apply and the audit trail has every change.
//
// Parse finds the mistakes in the file. Seeder.Check finds conflicts with the installation. Apply changes only differences, so it can be
// repeated after an interruption at any point.
package seed

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/secret"
)

// File is a seed file. In it and in the types of its fields, the tag seed is the name in the file and "required" after it marks fields
// that must be there; "empty" marks members that need no value, or whose members need none.
// Numbers are from min to max, texts have at most max characters and match pattern; form describes them. help
// is for the schema.
type File struct {
	place
	Users     []User     `seed:"users,empty" help:"IAM users to create in the management account"`
	Roles     []Role     `seed:"roles,empty" help:"IAM roles to create in the management account"`
	KeyStores []KeyStore `seed:"keyStores,empty" help:"custom key stores, each with its own cluster of HSMs"`
	Keys      []Key      `seed:"keys,empty" help:"KMS keys"`

	Guardrails []Guardrail `seed:"guardrails,empty" help:"service and resource control policies for all accounts; only with --dev do they bind the management account"`

	warnings []Mistake // about valid parts that may have an unintended effect
}

// User is an IAM user.
type User struct {
	place
	Name      string    `seed:"name,required" pattern:"[A-Za-z0-9_+=,.@-]{1,64}" form:"up to 64 letters, digits and _+=,.@-" help:"the user's name"`
	AccessKey AccessKey `seed:"accessKey" help:"a fixed access key for the user, for tests only, so that the credentials are the same in every installation"`
	Policies  []string  `seed:"policies" pattern:"[A-Za-z0-9_+=,.@-]{1,128}|arn:aws:iam::.+:policy/.+" form:"the name of a policy of AWS, such as ReadOnlyAccess, or the ARN of a policy" help:"the managed policies to attach to the user; unlisted policies are detached"`
	Policy    Document  `seed:"policy" help:"the user's inline policy, as an object or as JSON text"`
}

// AccessKey is an access key with a known secret.
type AccessKey struct {
	place
	ID     string       `seed:"id,required" pattern:"[A-Za-z0-9_.-]{1,128}" form:"up to 128 letters, digits and _.-, such as AKIAEXAMPLEAPP000001" help:"AWS_ACCESS_KEY_ID"`
	Secret secret.Bytes `seed:"secret,required" pattern:"[!-~]{1,128}" form:"up to 128 letters, digits and punctuation marks" help:"AWS_SECRET_ACCESS_KEY"`
}

// Role is an IAM role.
type Role struct {
	place
	Name     string   `seed:"name,required" pattern:"[A-Za-z0-9_+=,.@-]{1,64}" form:"up to 64 letters, digits and _+=,.@-" help:"the role's name"`
	Trust    Document `seed:"trust" help:"the trust policy, as an object or as JSON text; without this field, a new role trusts its account"`
	Policies []string `seed:"policies" pattern:"[A-Za-z0-9_+=,.@-]{1,128}|arn:aws:iam::.+:policy/.+" form:"the name of a policy of AWS, such as ReadOnlyAccess, or the ARN of a policy" help:"the managed policies to attach to the role; unlisted policies are detached"`
	Policy   Document `seed:"policy" help:"the role's inline policy, as an object or as JSON text"`
}

// principals returns the ARNs of the file's users and roles.
func (f *File) principals(account string) (all []string) {
	for _, u := range f.Users {
		all = append(all, arn.User(account, u.Name))
	}
	for _, r := range f.Roles {
		all = append(all, arn.IAM(account, "role/"+r.Name))
	}
	return all
}

// KeyStore is a custom key store.
type KeyStore struct {
	place
	Name string `seed:"name,required" pattern:"[A-Za-z0-9][A-Za-z0-9_-]{0,63}" form:"up to 64 letters, digits, - and _" help:"the name of the key store"`
	HSMs int    `seed:"hsms" min:"2" max:"3" help:"the number of HSMs when the key store is created (default: 2)"`
}

// Key is a KMS key.
type Key struct {
	place
	ID           string             `seed:"id" pattern:"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|mrk-[0-9a-f]{32}" form:"a UUID such as 1234abcd-12ab-34cd-56ef-1234567890ab, or mrk- and 32 hex digits for a multi-Region key, in lower case" help:"the key ID; for a multi-Region key, use mrk- followed by 32 hex digits; if omitted, the key is identified by its aliases"`
	Region       string             `seed:"region" pattern:"([a-z]+-){2,3}[0-9]+" form:"a Region such as eu-west-1" help:"the key's Region (default: the installation's Region)"`
	Replicas     []string           `seed:"replicas" pattern:"([a-z]+-){2,3}[0-9]+" form:"a Region such as eu-west-1" help:"Regions with replicas of a multi-Region key"`
	Description  *string            `seed:"description,empty" max:"8192" form:"at most 8192 characters" help:"the description"`
	Spec         types.KeySpec      `seed:"spec" help:"the key spec (default: SYMMETRIC_DEFAULT)"`
	Usage        types.KeyUsageType `seed:"usage" help:"the key usage; required if the key spec supports more than one usage"`
	Origin       types.OriginType   `seed:"origin" help:"EXTERNAL for a key whose material is imported (default: AWS_KMS)"`
	KeyStore     string             `seed:"keyStore" max:"256" form:"the name of a key store" help:"the name of the custom key store in which to create the key"`
	Material     secret.Bytes       `seed:"material" max:"16384" form:"hex digits or a private key in PEM" help:"fixed key material, for tests only: hex digits for a symmetric or HMAC key, or a PEM private key (PKCS #8) for an asymmetric key"`
	Enabled      *bool              `seed:"enabled" help:"false disables the key, true enables it"`
	RotationDays *int               `seed:"rotationDays" min:"0" max:"2560" help:"the number of days between automatic rotations (at least 90), or 0 to disable automatic rotation"`
	Aliases      []string           `seed:"aliases" pattern:"alias/[A-Za-z0-9/_-]+" max:"256" form:"alias/ and a name, such as alias/app" help:"the aliases of the key; if you specify id, the key's unlisted aliases are deleted"`
	Tags         map[string]string  `seed:"tags,empty" max:"256" form:"at most 256 characters" help:"the tags of the key; unlisted tags are removed"`
	Policy       Document           `seed:"policy" help:"the key policy, as an object or as JSON text"`
}

// Document is the JSON text of a policy.
type Document string

// place is where a thing is in the file.
type place struct {
	lines lines
	wrong bool // a field has a mistake, so rules for several fields would report it again
}

// lines has the lines of a thing's fields. The empty name stands for the thing itself.
type lines map[string]int

func (p *place) put(l lines, wrong bool) { p.lines, p.wrong = l, wrong }

// line returns the line of a field, or that of the thing if the field is absent.
func (p *place) line(field string) int { return cmp.Or(p.lines[field], p.lines[""]) }

// has reports whether the file has the field.
func (p *place) has(field string) bool { return p.lines[field] > 0 }

// Mistake is something wrong in a seed file, with what to write instead.
type Mistake struct {
	Line int
	Text string
}

func mistake(line int, format string, args ...any) Mistake {
	return Mistake{line, fmt.Sprintf(format, args...)}
}

// Mistakes is the error for a seed file that cannot be applied. It has a line for each of the first mistakes.
type Mistakes struct {
	Path string
	All  []Mistake
}

// maxShown limits the mistakes in an error, so that the first ones stay visible in a terminal.
const maxShown = 40

func (m *Mistakes) Error() string {
	var lines []string
	for _, one := range m.All[:min(len(m.All), maxShown)] {
		lines = append(lines, fmt.Sprintf("%s:%d: %s", m.Path, one.Line, strings.Map(visible, one.Text)))
	}
	if more := len(m.All) - maxShown; more > 0 {
		lines = append(lines, fmt.Sprintf("%s has %d more errors", m.Path, more))
	}
	return strings.Join(lines, "\n")
}

// visible replaces characters that could control the terminal.
func visible(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return unicode.ReplacementChar
}

// or returns m as an error, sorted by line, or nil if there is no mistake.
func (m *Mistakes) or() error {
	if len(m.All) == 0 {
		return nil
	}
	slices.SortStableFunc(m.All, func(a, b Mistake) int { return a.Line - b.Line })
	return m
}

// errTooLong is returned for files of more than maxFile bytes.
var errTooLong = errors.New("a seed file must not exceed 4 MiB")

const maxFile = 4 << 20
