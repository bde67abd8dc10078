package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Defaults for all cases of the corpus.
const (
	corpusAccount = "111122223333"
	corpusKey     = "arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab"
)

func TestCorpusCases(t *testing.T) {
	for _, k := range readCorpus(t).cases {
		t.Run(k.where+" "+k.title, func(t *testing.T) {
			d := Evaluate(&k.request)
			if got := describe(d); got != k.want {
				t.Errorf("got  %s\nwant %s", got, k.want)
			}
			message := d.Message(&k.request, k.on)
			if !d.Allowed && (k.says == "" || !strings.HasSuffix(" "+message, " "+k.says)) {
				t.Errorf("message %s\nwant … %s", message, k.says)
			}
		})
	}
}

// The form in which KMS stores and shows a policy must decide like the text that was put.
func TestCorpusInKMSForm(t *testing.T) {
	for _, k := range readCorpus(t).cases {
		original := k.request.ResourcePolicy
		if original == nil || len(original.Document.Statements) == 0 {
			continue
		}
		d, err := grammars[original.Kind].parse(original.Document.JSON())
		if err != nil {
			t.Fatalf("%s: %v", k.where, err)
		}
		d.NameRoots()
		if k.request.ResourcePolicy, err = Compile(original.Kind, original.Name, d.JSON(), boundIn(original)); err != nil {
			t.Fatalf("%s: %v", k.where, err)
		}
		if got := describe(Evaluate(&k.request)); got != k.want {
			t.Errorf("%s: %s\ngot  %s\nwant %s", k.where, d.JSON(), got, k.want)
		}
	}
}

// boundIn returns the unique IDs with which p was compiled.
func boundIn(p *Policy) map[string]string {
	ids := map[string]string{}
	for _, r := range slices.Concat(p.allows, p.denies) {
		for i, name := range p.Document.Statements[r.from.Statement-1].Principals.AWS {
			if m := r.principals[i]; m.kind == matchID {
				ids[name] = m.name
			}
		}
	}
	return ids
}

// describe returns a decision in the format of the corpus.
func describe(d Decision) string {
	source := func(s Source) string {
		kind := string(s.Kind)
		if s.Kind == Resource {
			kind = "key"
		}
		if s.Grant != "" {
			return "grant " + s.Grant
		}
		return fmt.Sprintf("%s %s %d", kind, s.Policy, s.Statement)
	}
	var text string
	switch d.Reason {
	case ByStatement, ByGrant:
		text = "allow by " + source(d.By)
	case ByRoot:
		text = "allow by root"
	case ExplicitDeny:
		text = "deny by " + source(d.By)
	case NoAllow:
		text = strings.Replace("deny for want of "+string(d.By.Kind), "resource", "key", 1)
	case NotAcross:
		text = "deny across accounts"
	}
	if d.Through != (Source{}) {
		text += " through " + source(d.Through)
	}
	return text
}

// TestCorpusConditions tests each condition in an Allow and in a Deny statement.
func TestCorpusConditions(t *testing.T) {
	c := readCorpus(t)
	for _, table := range c.tables {
		t.Run(table.where, func(t *testing.T) {
			for _, row := range table.rows {
				table.check(t, c.principals[table.as], row)
			}
		})
	}
}

func (table *corpusTable) check(t *testing.T, who *Principal, row corpusRow) {
	t.Helper()
	for _, effect := range []Effect{Allow, Deny} {
		got, message := table.decide(t, who, row, effect)
		var want, says string
		switch kind := words[table.kind]; {
		case effect == Allow && row.holds:
			want = "statement 2"
		case effect == Allow:
			says = "because no " + kind.no + " allows the kms:Encrypt action"
		case row.holds:
			want, says = "deny by statement 2", "with an explicit deny in "+kind.in
		default:
			want = "statement 1"
		}
		if says == "" && (!got.Allowed || !strings.HasSuffix(want, fmt.Sprint(got.By.Statement))) {
			t.Errorf("%s, %s: %s", effect, row.text, got)
		}
		if says != "" && (got.Allowed || !strings.HasSuffix(message, " "+says) || want != "" && got.By.Statement != 2) {
			t.Errorf("%s, %s: %s; %s", effect, row.text, got, message)
		}
	}
}

// decide evaluates kms:Encrypt. The policy has one unconditional statement, which matters only if the second,
// conditional one is a Deny.
func (table *corpusTable) decide(t *testing.T, who *Principal, row corpusRow, effect Effect) (Decision, string) {
	t.Helper()
	principal := ""
	if table.kind.onResource() {
		principal = `"Principal":"*",`
	}
	first := "kms:*"
	if effect == Allow {
		first = "kms:Decrypt"
	}
	const form = `{"Version":%[1]q,"Statement":[{"Effect":"Allow",%[2]s"Action":%[3]q,"Resource":"*"},` +
		`{"Effect":%[4]q,%[2]s"Action":"kms:Encrypt","Resource":"*","Condition":%[5]s}]}`
	p := *who
	policy := mustCompile(t, table.kind, fmt.Sprintf(form, table.version, principal, first, effect, table.condition))
	r := &Request{Principal: &p, Action: "kms:Encrypt", Resource: corpusKey, Account: corpusAccount, Context: row.context}
	switch table.kind {
	case Resource:
		r.ResourcePolicy = policy
	case Identity:
		p.Identity, r.ResourcePolicy = []*Policy{policy}, mustCompile(t, Resource, defaultPolicy)
	default:
		t.Fatalf("no table is %s", table.kind)
	}
	d := Evaluate(r)
	return d, d.Message(r, "")
}
