package rollback

import (
	"strings"
	"testing"
)

// document returns a policy. Each statement is its effect, its action and any further elements.
func document(statements ...string) string {
	var all []string
	for _, s := range statements {
		words := append(strings.SplitN(s, " ", 3), "")
		all = append(all, `{"Effect":"`+words[0]+`","Action":`+words[1]+`,"Resource":"*"`+words[2]+`}`)
	}
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(all, ",") + `]}`
}

func TestRestricts(t *testing.T) {
	const (
		decrypt   = `Allow "kms:Decrypt"`
		both      = `Allow ["kms:Encrypt","kms:Decrypt"]`
		deny      = `Deny "kms:Decrypt"`
		condition = ` ,"Condition":{"Bool":{"aws:SecureTransport":"true"}}`
		ann       = ` ,"Principal":{"AWS":"arn:aws:iam::111122223333:user/ann"}`
		annAndBob = ` ,"Principal":{"AWS":["arn:aws:iam::111122223333:user/bob","arn:aws:iam::111122223333:user/ann"]}`
	)
	allBut := func(actions string) string {
		return strings.Replace(document("Allow "+actions), `"Action"`, `"NotAction"`, 1)
	}

	for name, c := range map[string]struct {
		before, after string
		want          bool
	}{
		"reformatted":          {document(both), " " + document(both+` ,"Sid":"a"`), false},
		"statement added":      {document(decrypt), document(`Allow "kms:Sign"`, decrypt), false},
		"statement removed":    {document(`Allow "kms:Sign"`, decrypt), document(decrypt), true},
		"action added":         {document(decrypt), document(both), false},
		"action removed":       {document(both), document(decrypt), true},
		"wildcard added":       {document(both), document(`Allow "kms:*"`), false},
		"wildcard removed":     {document(`Allow "kms:*"`), document(both), true},
		"principal added":      {document(decrypt + ann), document(decrypt + annAndBob), false},
		"principal removed":    {document(decrypt + annAndBob), document(decrypt + ann), true},
		"no longer public":     {document(decrypt + ` ,"Principal":"*"`), document(decrypt + ann), true},
		"condition added":      {document(decrypt), document(decrypt + condition), true},
		"condition removed":    {document(decrypt + condition), document(decrypt), false},
		"Deny added":           {document(both), document(both, deny), true},
		"Deny removed":         {document(both, deny), document(both), false},
		"Deny made absolute":   {document(both, deny+condition), document(both, deny), true},
		"Allow became Deny":    {document(decrypt), document(deny), true},
		"NotAction grew":       {allBut(`"iam:*"`), allBut(`["iam:*","kms:*"]`), true},
		"NotAction shrank":     {allBut(`["iam:*","kms:*"]`), allBut(`"iam:*"`), false},
		"Action was negated":   {document(decrypt), allBut(`"kms:Decrypt"`), true},
		"first policy":         {"", document(decrypt), false},
		"policy deleted":       {document(decrypt), "", true},
		"corrupted":            {document(decrypt), "{", true},
		"corrupted, unchanged": {"{", "{", false},
	} {
		if got := restricts(c.before, c.after); got != c.want {
			t.Errorf("%s: restricts = %t", name, got)
		}
	}
}
