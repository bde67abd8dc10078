//go:build long

package recorded

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"
)

const (
	// trustAccount lets the account's principals open sessions of a role if their own policies allow it.
	trustAccount = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:root"},` +
		`"Action":["sts:AssumeRole","sts:TagSession","sts:SetSourceIdentity"]}]}`
	allowAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`

	sessionCredentials = `"Credentials": {"AccessKeyId": "ASIA…", "Expiration": "…", "SecretAccessKey": "…", "SessionToken": "…"}`
)

// invalidSTS returns the answer to a request with one invalid member.
func invalidSTS(value, member, constraint string) string {
	return "400 ValidationError: 1 validation error detected: Value " + value + " at '" + member + "' failed to satisfy constraint: Member must " + constraint
}

func assume(role string) *sts.AssumeRoleInput {
	return &sts.AssumeRoleInput{RoleArn: aws.String(roleARN + role), RoleSessionName: aws.String("Session1")}
}

func compareSTS(c *comparison) {
	for _, role := range []string{"visitor", "next"} {
		c.must(&iam.CreateRoleInput{RoleName: aws.String(role), AssumeRolePolicyDocument: aws.String(trustAccount), MaxSessionDuration: aws.Int32(7200)})
		c.must(&iam.PutRolePolicyInput{RoleName: aws.String(role), PolicyName: aws.String("all"), PolicyDocument: aws.String(allowAll)})
	}
	c.must(&iam.CreateRoleInput{RoleName: aws.String("brief"), AssumeRolePolicyDocument: aws.String(trustAccount)})
	compareRoleARNs(c)
	compareSessionMembers(c)
	compareSessionPolicies(c)
	compareSessionTags(c)
	compareSessions(c)
	compareSourceIdentities(c)
	compareUserSessions(c)
	compareWebIdentities(c)
	compareKeyInfo(c)
	compareCredentials(c)
}

func compareRoleARNs(c *comparison) {
	for _, malformed := range []struct{ what, arn string }{
		{"a role that is no ARN", "nothing-valid-in-here"},
		{"a role without partition", "arn::b:::something/test-role"},
		{"a role without service", "arn:a::::something/test-role"},
		{"a role with too few colons", "arn:a:::something/test-role"},
		{"a role without resource", "arn:a:a::aaaaaaaaaa:"},
	} {
		in := assume("")
		in.RoleArn = &malformed.arn
		c.same(malformed.what, in, "400 ValidationError: "+malformed.arn+" is invalid")
	}
	in := assume("")
	in.RoleArn = aws.String("not-an-arn")
	c.same("a role of 10 characters", in, invalidSTS("'not-an-arn'", "roleArn", "have length greater than or equal to 20"))
	in.RoleArn = aws.String("arn:aws:iam::111122223333:user/alice")
	c.same("the ARN of a user", in, "400 ValidationError: Request ARN is invalid")
	none := "403 AccessDenied: User: arn:aws:iam::111122223333:user/admin is not authorized to perform: sts:AssumeRole on resource: " + roleARN + "none"
	c.same("an unknown role", assume("none"), none)
	in = assume("none")
	in.Policy = aws.String("{not valid json")
	c.same("an unknown role, with a malformed session policy", in, none)
}

func compareSessionMembers(c *comparison) {
	const pattern = "satisfy regular expression pattern: "
	for _, invalid := range []struct {
		what   string
		set    func(*sts.AssumeRoleInput)
		answer string
	}{
		{"a session name with `:`", func(in *sts.AssumeRoleInput) { in.RoleSessionName = aws.String("Session1:2") },
			invalidSTS("'Session1:2'", "roleSessionName", pattern+`[\w+=,.@-]*`)},
		{"no session name", func(in *sts.AssumeRoleInput) { in.RoleSessionName = nil }, invalidSTS("null", "roleSessionName", "not be null")},
		{"an empty session name", func(in *sts.AssumeRoleInput) { in.RoleSessionName = aws.String("") },
			invalidSTS("''", "roleSessionName", "have length greater than or equal to 2")},
		{"an external ID with a space", func(in *sts.AssumeRoleInput) { in.ExternalId = aws.String("external id") },
			invalidSTS("'external id'", "externalId", pattern+`[\w+=,.@:\/-]*`)},
		{"a source identity with a space", func(in *sts.AssumeRoleInput) { in.SourceIdentity = aws.String("source identity") },
			invalidSTS("'source identity'", "sourceIdentity", pattern+`[\w+=,.@-]*`)},
		{"999999 seconds", func(in *sts.AssumeRoleInput) { in.DurationSeconds = aws.Int32(999999) },
			invalidSTS("'999999'", "durationSeconds", "have value less than or equal to 43200")},
		{"more seconds than the role allows", func(in *sts.AssumeRoleInput) { in.DurationSeconds = aws.Int32(7200) },
			"400 ValidationError: The requested DurationSeconds exceeds the MaxSessionDuration set for this role."},
	} {
		in := assume("brief")
		invalid.set(in)
		c.same(invalid.what, in, invalid.answer)
	}
}

func compareSessionPolicies(c *comparison) {
	in := assume("visitor")
	in.Policy = aws.String(strings.Repeat("x", 2049))
	c.same("a session policy of 2049 characters", in, invalidSTS("'"+*in.Policy+"'", "policy", "have length less than or equal to 2048"))
	in.Policy = aws.String("{not valid json")
	c.differs("a session policy that is not valid JSON", in,
		"400 MalformedPolicyDocument: Unexpected IOException: Unexpected character ('n' (code 110)): was expecting double-quote to start field name…",
		"400 MalformedPolicyDocument: This policy contains invalid Json", "AWS shows the error of its JSON parser")
	in = assume("visitor")
	for i := range 11 {
		in.PolicyArns = append(in.PolicyArns, types.PolicyDescriptorType{Arn: aws.String(fmt.Sprint(policyARN, "p", i))})
	}
	c.same("11 policies", in,
		"400 ValidationError: The limit of ARNs for the PolicyArns parameter was exceeded. 10 ARNs can be requested at most in an API request.")
}

func compareSessionTags(c *comparison) {
	tags := func(keysAndValues ...string) (all []types.Tag) {
		for i := 0; i < len(keysAndValues); i += 2 {
			all = append(all, types.Tag{Key: &keysAndValues[i], Value: &keysAndValues[i+1]})
		}
		return all
	}
	in := assume("visitor")
	in.Tags, in.TransitiveTagKeys = tags("Team", "blue"), []string{"Project"}
	c.same("a transitive key without tag", in, "400 InvalidParameterValue: The specified transitive tag key must be included in the requested tags.")
	in = assume("visitor")
	in.Tags = tags("Team", "blue", "team", "red")
	c.same("two tags whose keys differ by case", in, "400 InvalidParameterValue: Duplicate tag keys found. Please note that Tag keys are case insensitive.")
	long := strings.Repeat("v", 257)
	in.Tags = tags("Team", long)
	c.same("a tag value of 257 characters", in, invalidSTS("'"+long+"'", "tags.1.member.value", "have length less than or equal to 256"))

	c.must(&iam.CreateRoleInput{RoleName: aws.String("untagged"), AssumeRolePolicyDocument: aws.String(strings.Replace(trustAccount, `"sts:TagSession",`, "", 1))})
	in = assume("untagged")
	in.Tags = tags("Team", "blue")
	c.same("tags, for a role that does not trust the caller to set them", in, "403 AccessDenied: User: arn:aws:iam::111122223333:user/admin "+
		"is not authorized to perform: sts:TagSession on resource: "+roleARN+"untagged")

	federate := &sts.GetFederationTokenInput{Name: aws.String("guest")}
	var listed []string
	for i := range 51 {
		federate.Tags = append(federate.Tags, tags(fmt.Sprint("tag-", i), "v")...)
		listed = append(listed, fmt.Sprintf("Tag(key=tag-%d, value=v)", i))
	}
	c.same("51 tags", federate, invalidSTS("'["+strings.Join(listed, ", ")+"]'", "tags", "have length less than or equal to 50"))
	federate.Tags = nil
	for i := range 50 {
		federate.Tags = append(federate.Tags, tags(fmt.Sprintf("k%02d%s", i, strings.Repeat("a", 124)), strings.Repeat("v", 256))...)
	}
	c.differs("50 long tags", federate,
		"400 PackedPolicyTooLarge: Serialized token too large for session. Token size of … bytes exceeds the maximum allowed limit of 4096 bytes.",
		`{`+sessionCredentials+`, "FederatedUser": {"Arn": "…", "FederatedUserId": "…"}}`, "sessions are stored, not packed into tokens")
}

// open opens a session and returns a comparison with its credentials.
func (c *comparison) open(input any) *comparison {
	c.Helper()
	var made *types.Credentials
	switch out := c.must(input).(type) {
	case *sts.AssumeRoleOutput:
		made = out.Credentials
	case *sts.GetSessionTokenOutput:
		made = out.Credentials
	case *sts.GetFederationTokenOutput:
		made = out.Credentials
	default:
		c.Fatalf("%T has no credentials", out)
	}
	return c.by(credentials.NewStaticCredentialsProvider(*made.AccessKeyId, *made.SecretAccessKey, *made.SessionToken))
}

func compareSessions(c *comparison) {
	const session = "arn:aws:sts::111122223333:assumed-role/visitor/Session1"
	c.same("a role", assume("visitor"), `{"AssumedRoleUser": {"Arn": "`+session+`", "AssumedRoleId": "AROA…:Session1"}, `+sessionCredentials+`}`)
	in := assume("visitor")
	in.Tags, in.TransitiveTagKeys = []types.Tag{{Key: aws.String("Team"), Value: aws.String("blue")}}, []string{"Team"}
	visitor := c.open(in)
	visitor.same("a session of a role", &sts.GetCallerIdentityInput{}, `{"Account": "111122223333", "Arn": "`+session+`", "UserId": "AROA…:Session1"}`)
	visitor.same("a session of a role", &sts.GetSessionTokenInput{}, "403 AccessDenied: Cannot call GetSessionToken with session credentials")
	visitor.same("a session of a role", &sts.GetFederationTokenInput{Name: aws.String("guest")},
		"403 AccessDenied: Cannot call GetFederationToken with session credentials")
	in = assume("next")
	in.DurationSeconds = aws.Int32(7200)
	visitor.same("7200 seconds, for a session of a role", in,
		"400 ValidationError: The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining.")
	in = assume("next")
	in.Tags = []types.Tag{{Key: aws.String("Team"), Value: aws.String("red")}}
	visitor.same("a transitive tag of the calling session", in, "400 InvalidParameterValue: One of the specified transitive tag keys "+
		"can't be set because it conflicts with a transitive tag key from the calling session.")
}

func compareSourceIdentities(c *comparison) {
	in := assume("visitor")
	in.SourceIdentity = aws.String("alice")
	visitor := c.open(in)
	const session = "arn:aws:sts::111122223333:assumed-role/visitor/Session1"
	in = assume("next")
	in.SourceIdentity = aws.String("bob")
	visitor.same("another source identity than the calling session's", in,
		"400 ValidationError: The source identity is already set for this assume role session")
	in.SourceIdentity = nil
	visitor.same("a session with a source identity", in, `{"AssumedRoleUser": {"Arn": "arn:aws:sts::111122223333:assumed-role/next/Session1",
		"AssumedRoleId": "AROA…:Session1"}, "SourceIdentity": "alice", `+sessionCredentials+`}`)
	c.must(&iam.CreateRoleInput{RoleName: aws.String("anonymous"), AssumeRolePolicyDocument: aws.String(strings.Replace(trustAccount, `,"sts:SetSourceIdentity"`, "", 1))})
	visitor.differs("a session with a source identity, for a role that does not trust it to set one", assume("anonymous"),
		"403 AccessDenied: User: "+session+" is not authorized to perform: sts:AssumeRole on resource: "+roleARN+"anonymous",
		"403 AccessDenied: User: "+session+" is not authorized to perform: sts:SetSourceIdentity on resource: "+roleARN+"anonymous",
		"keyward names the missing permission")
}

func compareUserSessions(c *comparison) {
	c.same("a user", &sts.GetCallerIdentityInput{}, `{"Account": "111122223333", "Arn": "arn:aws:iam::111122223333:user/admin", "UserId": "AIDA…"}`)
	c.same("a user", &sts.GetSessionTokenInput{}, `{`+sessionCredentials+`}`)
	c.same("100 seconds", &sts.GetSessionTokenInput{DurationSeconds: aws.Int32(100)},
		invalidSTS("'100'", "durationSeconds", "have value greater than or equal to 900"))
	c.same("a wrong MFA code", &sts.GetSessionTokenInput{SerialNumber: aws.String("arn:aws:iam::111122223333:mfa/phone"), TokenCode: aws.String("000000")},
		"403 AccessDenied: MultiFactorAuthentication failed with invalid MFA one time pass code. ")
	c.open(&sts.GetSessionTokenInput{}).same("a session of a user", &sts.GetFederationTokenInput{Name: aws.String("guest")},
		"403 AccessDenied: Cannot call GetFederationToken with session credentials")

	guest := &sts.GetFederationTokenInput{Name: aws.String("guest"), Policy: aws.String(allowAll)}
	user := `"FederatedUser": {"Arn": "arn:aws:sts::111122223333:federated-user/guest", "FederatedUserId": "111122223333:guest"}`
	c.differs("a user", guest, `{`+sessionCredentials+`, `+user+`, "PackedPolicySize": …}`, `{`+sessionCredentials+`, `+user+`}`,
		"no `PackedPolicySize`, as sessions are stored, not packed into tokens")
	c.same("a name with spaces", &sts.GetFederationTokenInput{Name: aws.String("bad name")},
		invalidSTS("'bad name'", "name", `satisfy regular expression pattern: [\w+=,.@-]*`))
	c.open(guest).same("a federated user", &iam.ListUsersInput{}, "403 InvalidClientTokenId: The security token included in the request is invalid")
	guest.Policy = nil
	c.open(guest).same("a federated user without session policy", &kms.ListKeysInput{}, "400 AccessDeniedException: "+
		"User: arn:aws:sts::111122223333:federated-user/guest is not authorized to perform: kms:ListKeys on resource: * "+
		"because no session policy allows the kms:ListKeys action")
}

func compareWebIdentities(c *comparison) {
	visit := func(role, token string) *sts.AssumeRoleWithWebIdentityInput {
		return &sts.AssumeRoleWithWebIdentityInput{RoleArn: aws.String(role), RoleSessionName: aws.String("Session1"), WebIdentityToken: aws.String(token)}
	}
	c.same("the ARN of a provider", visit("arn:aws:iam::111122223333:oidc-provider/none.example.com", "token"), "400 ValidationError: Request ARN is invalid")
	const noJWT = "400 InvalidIdentityToken: The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)"
	c.same("a token that is no JWT", visit(roleARN+"visitor", "eyJhbGciOiJSUzI1NiJ9.test-token"), noJWT)
	c.same("a token that is no JWT, for an unknown role", visit(roleARN+"none", "eyJhbGciOiJSUzI1NiJ9.test-token"), noJWT)

	token := func(header, signature string) string {
		claims := `{"iss":"https://none.example.com","aud":"app","sub":"user","iat":1700000000,"exp":4000000000}`
		encode := base64.RawURLEncoding.EncodeToString
		return encode([]byte(header)) + "." + encode([]byte(claims)) + "." + encode([]byte(signature))
	}
	c.same("an unsigned token", visit(roleARN+"visitor", token(`{"alg":"none","typ":"JWT"}`, "")),
		"400 InvalidIdentityToken: We don't accept unsigned JWTs")
	c.differs("a token of an unregistered issuer that publishes no keys", visit(roleARN+"visitor", token(`{"alg":"RS256","typ":"JWT"}`, "forged")),
		"400 InvalidIdentityToken: Couldn't retrieve verification key from your identity provider, "+
			"please reference AssumeRoleWithWebIdentity documentation for requirements",
		"400 InvalidIdentityToken: No OpenIDConnect provider found in your account for https://none.example.com",
		"keyward sends requests to registered providers only")
}

func compareKeyInfo(c *comparison) {
	c.same("an ID of 5 characters", &sts.GetAccessKeyInfoInput{AccessKeyId: aws.String("short")},
		invalidSTS("'short'", "accessKeyId", "have length greater than or equal to 16"))
	c.same("an ID with `!`", &sts.GetAccessKeyInfoInput{AccessKeyId: aws.String("AKIA!!!!!!!!!!!!!!!!")},
		invalidSTS("'AKIA!!!!!!!!!!!!!!!!'", "accessKeyId", `satisfy regular expression pattern: [\w]*`))
	c.must(&iam.CreateUserInput{UserName: aws.String("keyholder")})
	key := c.must(&iam.CreateAccessKeyInput{UserName: aws.String("keyholder")}).(*iam.CreateAccessKeyOutput).AccessKey
	c.same("an access key", &sts.GetAccessKeyInfoInput{AccessKeyId: key.AccessKeyId}, `{"Account": "111122223333"}`)
	c.must(&iam.DeleteAccessKeyInput{UserName: aws.String("keyholder"), AccessKeyId: key.AccessKeyId})
	c.differs("a deleted access key", &sts.GetAccessKeyInfoInput{AccessKeyId: key.AccessKeyId}, `{"Account": "111122223333"}`,
		"400 ValidationError: Invalid AccessKeyId: …", "keyward's access key IDs do not contain the account")
}

func compareCredentials(c *comparison) {
	with := func(key, secret, token string) *comparison {
		return c.by(credentials.NewStaticCredentialsProvider(key, secret, token))
	}
	who := &sts.GetCallerIdentityInput{}
	c.by(aws.AnonymousCredentials{}).same("no signature", who, "403 MissingAuthenticationToken: Request is missing Authentication Token")
	with("AKIAIOSFODNN7EXAMPLE", "secret", "").same("an unknown access key", who,
		"403 InvalidClientTokenId: The security token included in the request is invalid.")
	s := c.must(&sts.GetSessionTokenInput{}).(*sts.GetSessionTokenOutput).Credentials
	with(*s.AccessKeyId, *s.SecretAccessKey, *s.SessionToken+"x").differs("a changed session token", who,
		"403 InvalidClientTokenId: The security token included in the request is invalid",
		"403 InvalidClientTokenId: The security token included in the request is invalid.", "the same answer as to an unknown access key")
	with(*s.AccessKeyId, "secret", *s.SessionToken).same("a wrong secret", who, "403 SignatureDoesNotMatch: "+
		"The request signature we calculated does not match the signature you provided. "+
		"Check your AWS Secret Access Key and signing method. Consult the service documentation for details.")
}
