//go:build long

package server

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/provision"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oauth/oauthtest"
)

// TestEveryChangeNamesItsTargets makes the calls in testdata/targets.txt, which must include each operation that changes something. Lookups
// by their targets must find them.
func TestEveryChangeNamesItsTargets(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	text, err := os.ReadFile("testdata/targets.txt")
	s.must(err)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			s.run(line)
		}
	}
	s.covered["organizations CreateOrganization"] = true // there is only one, so no lookup selects it
	for _, service := range s.services() {
		for _, row := range service.Rows {
			if !row.ReadOnly && !s.covered[service.Name()+" "+row.Name] {
				t.Errorf("testdata/targets.txt has no call of %s %s with a target; see targetMembers in package cloudtrail", service.Name(), row.Name)
			}
		}
	}
	for l, wanted := range s.wanted {
		found := s.lookUp(l)
		for _, e := range wanted {
			if !slices.ContainsFunc(found, func(record string) bool { return strings.Contains(record, e.mark) }) {
				t.Errorf("%s %s does not find %s", l.key, l.value, e.description)
			}
		}
	}
}

// targetKinds has the type of each kind of target in the script, and the beginning of its ARNs.
var targetKinds = map[string]struct{ resourceType, arn string }{
	"user": {"AWS::IAM::User", "$iam:user/"}, "group": {"AWS::IAM::Group", "$iam:group/"}, "role": {"AWS::IAM::Role", "$iam:role/"},
	"policy": {"AWS::IAM::Policy", "$iam:policy/"}, "profile": {"AWS::IAM::InstanceProfile", "$iam:instance-profile/"},
	"provider": {"AWS::IAM::OIDCProvider", "$iam:oidc-provider/"}, "accesskey": {"AWS::IAM::AccessKey", ""}, "accountalias": {"AWS::IAM::AccountAlias", ""},
	"key": {"AWS::KMS::Key", "$kms:key/"}, "alias": {"AWS::KMS::Key", "$kms:"}, "store": {"AWS::KMS::CustomKeyStore", ""},
	"cluster": {"AWS::CloudHSM::Cluster", "$cloudhsm:cluster/"}, "backup": {"AWS::CloudHSM::Backup", "$cloudhsm:backup/"}, "hsm": {"AWS::CloudHSM::Hsm", ""},
	"vpc": {"AWS::EC2::VPC", "$ec2:vpc/"}, "subnet": {"AWS::EC2::Subnet", "$ec2:subnet/"}, "acl": {"AWS::EC2::NetworkAcl", "$ec2:network-acl/"},
	"sg": {"AWS::EC2::SecurityGroup", "$ec2:security-group/"}, "sgr": {"AWS::EC2::SecurityGroupRule", "$ec2:security-group-rule/"},
	"eni": {"AWS::EC2::NetworkInterface", "$ec2:network-interface/"}, "trail": {"AWS::CloudTrail::Trail", "$cloudtrail:trail/"},
	"person": {"Keyward::Person", ""}, "account": {"Keyward::Account", ""}, "machine": {"Keyward::Machine", ""}, "installation": {"Keyward::Installation", ""},
	"guardrail": {"AWS::Organizations::Policy", ""}, "root": {"AWS::Organizations::Root", ""},
}

// idPatterns find the values of variables in answers. Other variables are named after the prefixes of their IDs.
var idPatterns = map[string]string{
	"AKIA": `(AKIA\w+)`, "key": `"KeyId":"(.*?)"`, "grant": `"GrantId":"(.*?)"`, "token": `"GrantToken":"(.*?)"`,
	"root": `"Id":"(r-\w+)"`, "team": `"Id":"car-(\d{12})"`,
}

// script runs the lines of testdata/targets.txt on an installation with the example key store.
type script struct {
	*testing.T
	*standalone
	scope   arn.Scope
	keys    map[string]aws.Credentials // by user
	values  map[string]string
	covered map[string]bool // by service and operation
	wanted  map[lookup][]wantedEvent
}

type lookup struct {
	scope      arn.Scope
	key, value string
}

type wantedEvent struct{ mark, description string } // mark is a part of the record

func newScript(t *testing.T) *script {
	config := testConfig(t)
	config.Dev, config.Empty, config.Executable = true, false, []string{os.Args[0], beHSM}
	s := &script{T: t, covered: map[string]bool{}, wanted: map[lookup][]wantedEvent{}}
	var err error
	s.standalone, err = open(t.Context(), config)
	s.must(err)
	t.Cleanup(func() { s.must(s.close()) })
	s.must(s.listen(t.Context()))
	s.must(s.buildExample(t.Context()))
	directory := iam.NewFromConfig(s.asAdministrator())
	_, err = directory.CreateUser(t.Context(), &iam.CreateUserInput{UserName: new("nobody")})
	s.must(err)
	made, err := directory.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: new("nobody")})
	s.must(err)
	s.keys = map[string]aws.Credentials{
		"admin":  {AccessKeyID: s.accessKeyID, SecretAccessKey: string(s.secretKey.Expose())},
		"nobody": {AccessKeyID: *made.AccessKey.AccessKeyId, SecretAccessKey: *made.AccessKey.SecretAccessKey},
	}
	anchor, err := os.ReadFile(filepath.Join(config.Data, provision.ExampleName, provision.CAFile))
	password, unreadable := provision.ReadAdminPassword(config.Data)
	s.must(errors.Join(err, unreadable))
	s.scope = s.data.Home
	provider, home := identity.WithoutScheme(oauthtest.NewProvider(t, time.Now).Issuer), arn.IAM(s.scope.Account, "")
	s.values = map[string]string{
		"iam": strings.TrimSuffix(home, ":"), "provider": provider, "client": oauthtest.ClientID, "endpoint": s.endpoint.URL,
		"anchor": strconv.Quote(string(anchor)), "password": string(password.Expose()), "thumbprint": strings.Repeat("a", 40),
		"padding":  strings.Repeat("+", 101<<10), // records omit requests of this size
		"document": `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"kms:*","Resource":"*"}}`,
		"trust": `{"Statement":{"Effect":"Allow","Principal":{"Federated":"` + home + `oidc-provider/` + provider + `"},` +
			`"Action":"sts:AssumeRoleWithWebIdentity","Condition":{"ForAnyValue:StringEquals":{"keyward:claim/groups":"ops"}}}}`,
		"keyPolicy":    strconv.Quote(`{"Statement":{"Effect":"Allow","Principal":{"AWS":"` + home + `root"},"Action":"kms:*","Resource":"*"}}`),
		"backupPolicy": strconv.Quote(`{"Statement":{"Effect":"Allow","Principal":{"AWS":"444455556666"},"Action":"cloudhsm:DescribeBackups","Resource":"*"}}`),
		"guardrail":    strconv.Quote(`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"kms:Sign","Resource":"*"}}`),
		"rule":         "IpPermissions.1.IpProtocol=tcp&IpPermissions.1.FromPort=1&IpPermissions.1.ToPort=1&IpPermissions.1.IpRanges.1.CidrIp=10.0.0.0/8",
	}

	sealer, err := installation.NewRequestSealer(t.Context(), installation.Config{Data: config.Data})
	s.must(err)
	proof, err := sealer.SealProof("444455556666")
	s.must(err)
	s.values["sealProof"] = base64.StdEncoding.EncodeToString(proof)

	return s
}

func (s *script) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// expand replaces variables. Those for services stand for the beginnings of ARNs.
func (s *script) expand(text string) string {
	return os.Expand(text, func(name string) string {
		if slices.Contains([]string{"kms", "cloudhsm", "ec2", "cloudtrail"}, name) {
			return "arn:aws:" + name + ":" + s.scope.Region + ":" + s.scope.Account
		}
		return s.values[name]
	})
}

func (s *script) run(line string) {
	call, result, _ := strings.Cut(line, " => ")
	parts, words := append(strings.Fields(call), ""), strings.Fields(result)
	service, name, input := parts[0], parts[1], s.expand(parts[2])
	switch service {
	case "region":
		s.scope.Region = name
		return
	case "signin":
		laptop := oauthtest.NewLaptop(s.T, s.endpoint.URL, time.Now)
		laptop.SignIn()
		laptop.LogOut()
		s.expect(service, name, "admin", `"eventName":"`+name+`"`, words)
		return
	}
	if !strings.HasPrefix(name, "Describe") {
		denial := "not authorized"
		if service == "organizations" {
			denial = "AccessDeniedException"
		}
		mark, _ := s.await("nobody", service, name, input, denial)
		s.expect(service, name, "nobody", mark, words)
	}
	var code, awaited string
	for _, word := range words {
		switch word[0] {
		case '!':
			code = word[1:]
		case '~':
			awaited = word[1:]
		}
	}
	mark, answer := s.await("admin", service, name, input, awaited)
	if failed := strings.HasPrefix(answer, failure); failed != (code != "") || !strings.Contains(answer, code) {
		s.Fatalf("%s: %s", line, answer)
	}
	s.remember(result, answer)
	s.expect(service, name, "admin", mark, words)
}

// await repeats a call until it is not throttled and its answer has a text.
func (s *script) await(user, service, name, input, text string) (mark, answer string) {
	wait.For(s.T, name+" to answer with "+text, func() bool {
		previous := answer
		mark, answer = s.send(user, service, name, input)
		reached := !strings.Contains(answer, "Throttling") && strings.Contains(answer, text)
		if !reached && previous == "" {
			s.Logf("repeating %s by %s: %s", name, user, answer)
		}
		return reached
	})
	return mark, answer
}

// An answer begins with one of these words.
const success, failure = "success", "failure"

// send makes a call as a user. mark is a part of only this call's record.
func (s *script) send(user, service, name, input string) (mark, answer string) {
	all := s.services()
	target := all[slices.IndexFunc(all, func(a operation.Service) bool { return a.Name() == service })].Target
	header := http.Header{"Content-Type": {"application/x-amz-json-1.1"}, "X-Amz-Target": {target + "." + name}}
	if version := map[string]string{"iam": "2010-05-08", "ec2": "2016-11-15"}[service]; version != "" {
		header, input = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, "Action="+name+"&Version="+version+"&"+input
	}
	r, err := http.NewRequestWithContext(s.Context(), http.MethodPost, s.endpoint.URL, strings.NewReader(input))
	s.must(err)
	r.Header = header
	hash := sha256.Sum256([]byte(input))
	s.must(v4.NewSigner().SignHTTP(s.Context(), s.keys[user], r, hex.EncodeToString(hash[:]), service, s.scope.Region, time.Now()))
	response, err := http.DefaultClient.Do(r)
	s.must(err)
	body, err := io.ReadAll(response.Body)
	s.must(errors.Join(err, response.Body.Close()))
	if answer = failure; response.StatusCode == http.StatusOK {
		answer = success
	}
	return `"requestID":"` + response.Header.Get("X-Amzn-Requestid") + `"`, answer + " " + string(body)
}

// remember sets the new variables in a text to IDs in an answer that no other variable has.
func (s *script) remember(text, answer string) {
	os.Expand(text, func(name string) string {
		stem := strings.TrimRight(name, "0123456789")
		for _, match := range regexp.MustCompile(cmp.Or(idPatterns[stem], `\b(`+stem+`-\w{8,})`)).FindAllStringSubmatch(answer, -1) {
			if s.values[name] == "" && s.values[match[1]] == "" {
				s.values[name], s.values[match[1]] = match[1], name
			}
		}
		if s.values[name] == "" {
			s.Fatalf("no $%s in %s", name, answer)
		}
		return ""
	})
}

// expect notes the lookups that must find a user's call.
func (s *script) expect(service, name, user, mark string, words []string) {
	s.values["caller"] = user
	for _, word := range words {
		label, path, isTarget := strings.Cut(s.expand(word), ":")
		if !isTarget || user == "nobody" && (label[0] == '+' || path == "") {
			continue
		}
		kind, short := targetKinds[strings.TrimPrefix(label, "+")], path
		if label != "alias" && label != "provider" {
			short = path[strings.LastIndexByte(path, '/')+1:]
		}
		lookups := []lookup{{s.scope, "ResourceType", kind.resourceType}, {s.scope, "ResourceName", short}}
		if kind.arn != "" {
			lookups = append(lookups, lookup{s.scope, "ResourceName", s.expand(kind.arn) + path})
		}
		for _, l := range lookups {
			s.wanted[l] = append(s.wanted[l], wantedEvent{mark, name + " by " + user})
		}
		s.covered[service+" "+name] = true
	}
}

// lookUp returns the records of all pages of a lookup. It calls from within, where no rate limit applies.
func (s *script) lookUp(l lookup) (records []string) {
	rows := s.trail.API().Rows
	row := rows[slices.IndexFunc(rows, func(r operation.Row) bool { return r.Name == "LookupEvents" })]
	in := &cloudtrail.LookupEventsInput{LookupAttributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKey(l.key), AttributeValue: &l.value}}}
	for {
		out, err := row.Invoke(s.Context(), &operation.Call{Scope: l.scope, Inner: true}, in)
		s.must(err)
		page := out.(*cloudtrail.LookupEventsOutput)
		for _, e := range page.Events {
			records = append(records, *e.CloudTrailEvent)
		}
		if in.NextToken = page.NextToken; in.NextToken == nil {
			return records
		}
	}
}
