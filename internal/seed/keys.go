package seed

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/operator"
	"keyward/internal/services/kms/catalog"
)

func (s *Seeder) checkKey(ctx context.Context, k *Key) error {
	if k.KeyStore != "" && !s.willExist(k.KeyStore) {
		s.note(k.line("keyStore"), "keyStore: there is no key store %s; add it to keyStores, "+
			"or write the name of an existing key store", k.KeyStore)
		return nil
	}
	if slices.Contains(s.external, k.KeyStore) {
		s.note(k.line("keyStore"), "keyStore: %s is an external key store, whose keys cannot be in a seed file; remove the key, and use aws kms create-key", k.KeyStore)
		return nil
	}
	if err := s.checkKeyPolicy(ctx, k); err != nil {
		return err
	}
	there, err := s.find(ctx, k)
	if err == nil && there != nil {
		err = s.checkSame(ctx, k, there)
	}
	if err != nil {
		return s.failed(k.line("id"), "key "+k.ID, err)
	}
	if there == nil && !k.Material.Empty() {
		s.checkNewSecret(k.line("material"), "material")
	}
	return nil
}

// find returns the metadata of a key or of one of its replicas, or nil.
func (s *Seeder) find(ctx context.Context, k *Key) (there *types.KeyMetadata, err error) {
	regions := []string{k.Region}
	if k.multiRegion() {
		regions = append(k.regions(), "") // an earlier file may have had other Regions
	}
	for _, region := range regions {
		if there, err = describe(ctx, s.in(region), k.ID); there != nil || err != nil {
			break
		}
	}
	return there, err
}

// regionOf returns the Region of a key, or that of its primary key.
func regionOf(k *types.KeyMetadata) string {
	if k.MultiRegionConfiguration != nil {
		return aws.ToString(k.MultiRegionConfiguration.PrimaryKey.Region)
	}
	return strings.Split(aws.ToString(k.Arn), ":")[3]
}

// checkSame notes the first difference between a key and the file that cannot be changed.
func (s *Seeder) checkSame(ctx context.Context, k *Key, there *types.KeyMetadata) error {
	if there.Origin == types.OriginTypeExternalKeyStore {
		s.note(k.line("id"), "key %s is in an external key store, whose keys cannot be in a seed file; remove it, or write another id for a new key", k.ID)
		return nil
	}
	origin := cmp.Or(k.Origin, types.OriginTypeAwsKms)
	if k.KeyStore != "" {
		origin = types.OriginTypeAwsCloudhsm
	}
	for _, fixed := range []struct{ field, is, wanted string }{
		{"region", regionOf(there), s.in(k.Region).Options().Region},
		{"spec", string(there.KeySpec), string(k.Spec)},
		{"usage", string(there.KeyUsage), string(k.Usage)},
		{"origin", string(there.Origin), string(origin)},
		{"keyStore", s.storeName(there.CustomKeyStoreId), k.KeyStore},
	} {
		if fixed.is != fixed.wanted {
			s.note(k.line(fixed.field), "%s: key %s exists with %s, which cannot change; write the existing value, "+
				"or another id for a new key", fixed.field, k.ID, cmp.Or(fixed.is, "none"))
			return nil
		}
	}
	if k.Material.Empty() || there.KeyState == types.KeyStatePendingDeletion {
		return nil
	}
	material, err := k.material()
	if err != nil {
		return err // checked before
	}
	var answer operator.CheckKeyMaterialOutput
	err = s.operator(k.Region).Call(ctx, "CheckKeyMaterial", &operator.CheckKeyMaterialInput{KeyId: &k.ID, KeyMaterial: material}, &answer)
	if err == nil && !aws.ToBool(answer.Matches) {
		s.note(k.line("material"), "material: key %s exists with different key material, which cannot change; "+
			"write the existing value, or another id for a new key", k.ID)
	}
	return err
}

// needed are the actions of later starts on a key.
var needed = []string{
	"DescribeKey", "GetKeyPolicy", "PutKeyPolicy", "ListResourceTags", "TagResource", "UntagResource", "UpdateKeyDescription", "EnableKey", "DisableKey",
	"CreateAlias", "UpdateAlias", "DeleteAlias", "GetKeyRotationStatus", "EnableKeyRotation", "DisableKeyRotation",
}

// checkKeyPolicy notes principals that do not exist, and policies that would lock out the caller.
func (s *Seeder) checkKeyPolicy(ctx context.Context, k *Key) error {
	if k.Policy == "" {
		return nil
	}
	compiled, err := policy.Compile(policy.Resource, "", []byte(k.Policy), nil)
	if err != nil {
		return err // parsed before
	}
	if err := s.checkConditions(ctx, k, compiled.Document); err != nil {
		return s.failed(k.line("id"), "key "+k.ID, err)
	}
	for _, statement := range compiled.Document.Statements {
		for _, name := range statement.Principals.AWS {
			if repair, err := s.principalRepair(ctx, name); err != nil {
				return err
			} else if repair != "" {
				s.note(k.line("policy"), "policy: the principal %s does not exist; %s, or specify another principal", name, repair)
				return nil
			}
		}
	}
	everything, err := policy.Compile(policy.Identity, "", []byte(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`), nil)
	if err != nil {
		return err
	}
	caller := policy.Principal{Caller: policy.Caller{
		Type: policy.TypeUser, ARN: aws.ToString(s.caller.Arn), Account: aws.ToString(s.caller.Account), PrincipalID: aws.ToString(s.caller.UserId),
	}, Identity: []*policy.Policy{everything}}
	for _, action := range needed {
		decision := policy.Evaluate(&policy.Request{
			Principal: &caller, Action: "kms:" + action, Resource: "*", ResourcePolicy: compiled, Context: operation.Keys{},
		})
		if !decision.Allowed {
			s.note(k.line("policy"), "policy: keyward could not read or update the key on later startups, "+
				"because %s is not allowed to call kms:%s; "+
				`add {"Effect": "Allow", "Principal": {"AWS": "%s"}, "Action": "kms:*", "Resource": "*"}`,
				aws.ToString(s.caller.Arn), action, aws.ToString(s.caller.Account))
			return nil
		}
	}
	return nil
}

// checkConditions notes a condition that KMS refuses in key policies, unless the key and its existing replicas have it already.
func (s *Seeder) checkConditions(ctx context.Context, k *Key, d *policy.Document) error {
	if len(d.IAMOnly("")) == 0 {
		return nil
	}
	for _, region := range k.regions() {
		var stored string
		if out, err := s.in(region).GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: &k.ID}); err == nil {
			stored = aws.ToString(out.Policy)
		} else if !isCode(err, "NotFoundException") {
			return err
		} else if region != k.Region {
			continue // a new replica accepts the conditions of the primary key, which was checked first
		}
		if refused := d.IAMOnly(stored); len(refused) > 0 {
			s.note(k.line("policy"), "policy: %s", refused[0])
			break
		}
	}
	return nil
}

// principalRepair returns what to do before a key policy or trust policy can name a principal, or "" if it can. With --dev, it can name all
// principals of absent accounts.
func (s *Seeder) principalRepair(ctx context.Context, name string) (string, error) {
	if there, err := s.principalExists(ctx, name); there || err != nil {
		return "", err
	}
	if root, ok := arn.RootOf(name); ok {
		switch known, err := s.principalExists(ctx, root); {
		case err != nil, !known && s.dev:
			return "", err
		case !known:
			return "create its account with keyward admin create-account, start with --dev for tests", nil
		}
	}
	return "add it to users or roles", nil
}

// principalExists reports whether a principal of a policy exists or will be created from the file.
func (s *Seeder) principalExists(ctx context.Context, name string) (bool, error) {
	if name == "*" || slices.Contains(s.file.principals(aws.ToString(s.caller.Account)), name) {
		return true, nil
	}
	if a, err := arn.Parse(name); err == nil && a.Partition != arn.Partition {
		return false, nil // the installation would warn of a call with this ARN
	}
	if len(name) == len("111122223333") {
		name = "arn:aws:iam::" + name + ":root"
	}
	err := s.operator("").Call(ctx, "ExplainPermission", &operator.ExplainPermissionInput{PrincipalArn: &name, ActionName: aws.String("kms:ListKeys")}, nil)
	if isCode(err, "NotFoundException", "ValidationException") {
		return false, nil
	}
	return true, err
}

// applyFamily brings a key and its replicas into the state of the file. It disables them last, because disabled keys can neither be
// replicated nor change their rotation. Surplus aliases remain.
func (s *Seeder) applyFamily(ctx context.Context, k *Key) error {
	for _, region := range k.regions() {
		if err := s.applyKey(ctx, k, region); err != nil {
			return err
		}
	}
	if k.Enabled == nil || *k.Enabled {
		return nil
	}
	for _, region := range k.regions() {
		c := s.in(region)
		switch there, err := describe(ctx, c, k.ID); {
		case err != nil:
			return err
		case there == nil, there.KeyState != types.KeyStateEnabled && there.KeyState != types.KeyStateUnavailable:
			continue // disabled already, or without material
		}
		if _, err := c.DisableKey(ctx, &kms.DisableKeyInput{KeyId: &k.ID}); isCode(err, "AccessDeniedException") && guardsUse(ctx, c, k.ID) {
			s.log.Warn("a key of the seed file stays enabled; if it is only guarded as a key in use, apply the file again later",
				"key", k.ID, "region", region, "error", short(err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// guardsUse reports whether a key's policy can be read, and has a condition on the days without use.
func guardsUse(ctx context.Context, c *kms.Client, id string) bool {
	out, err := c.GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: &id})
	return err == nil && strings.Contains(strings.ToLower(aws.ToString(out.Policy)), "kms:trailingdayswithoutkeyusage")
}

// applyKey creates a key or a replica, and changes what differs from the file.
func (s *Seeder) applyKey(ctx context.Context, k *Key, region string) error {
	c := s.in(region)
	there, err := describe(ctx, c, k.ID)
	if err == nil && there == nil {
		there, err = s.created(ctx, k, region)
	}
	if isCode(err, "DisabledException") {
		s.warnDisabled(k, "a disabled key is not replicated")
		s.postpone(k)
		return nil
	}
	if isCode(err, "CustomKeyStoreInvalidStateException", "CloudHsmClusterInvalidConfigurationException") {
		s.log.Warn("a new key of the seed file waits until its key store works", "key", k.ID, "error", short(err), "repair", "keyward doctor")
		s.postpone(k)
		return nil
	}
	if err != nil {
		return err
	}
	if leaving(there) {
		s.postpone(k)
		s.log.Warn("a key of the seed file is pending deletion and stays so", "key", aws.ToString(there.Arn),
			"repair", "aws kms cancel-key-deletion --region "+c.Options().Region+" --key-id "+k.ID)
		return nil
	}
	if k.Description != nil && *k.Description != aws.ToString(there.Description) {
		if _, err := c.UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: &k.ID, Description: k.Description}); err != nil {
			return err
		}
	}
	for _, apply := range []func(context.Context, *kms.Client, *Key) error{applyKeyPolicy, applyTags} {
		if err := apply(ctx, c, k); err != nil {
			return err
		}
	}
	disabled := there.KeyState == types.KeyStateDisabled
	mayBeDisabled := disabled || there.KeyState == types.KeyStateUnavailable
	if mayBeDisabled && k.Enabled != nil && *k.Enabled {
		if _, err := c.EnableKey(ctx, &kms.EnableKeyInput{KeyId: &k.ID}); err != nil {
			return err
		}
		disabled = false
	}
	if k.RotationDays != nil && region == k.Region { // replicas rotate with their primary
		if err := s.applyRotation(ctx, c, k, disabled); err != nil {
			return err
		}
	}
	return s.addAliases(ctx, c, k, region)
}

// postpone lets the aliases of a key that cannot have them yet stay with other keys.
func (s *Seeder) postpone(k *Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.postponed = append(s.postponed, k.Aliases...)
}

// created creates a key or a replica, and returns it once it can be changed. It may exist already: the answer to an earlier attempt was
// lost, or another process applies the same file.
func (s *Seeder) created(ctx context.Context, k *Key, region string) (*types.KeyMetadata, error) {
	failed := s.create(ctx, k, region)
	if failed != nil && !isCode(failed, "AlreadyExistsException") {
		return nil, failed
	}
	there, err := settled(ctx, s.in(region), k.ID)
	if failed != nil && isCode(err, "NotFoundException") { // another account has the key
		return nil, failed
	}
	return there, err
}

// leaving reports whether a key is pending deletion. Such keys cannot be changed.
func leaving(k *types.KeyMetadata) bool {
	return k.KeyState == types.KeyStatePendingDeletion || k.KeyState == types.KeyStatePendingReplicaDeletion
}

// settled returns a new key once it can be changed. Replicas take the time of --settle-time.
func settled(ctx context.Context, c *kms.Client, id string) (*types.KeyMetadata, error) {
	for {
		out, err := c.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &id})
		if err != nil {
			return nil, err
		}
		if out.KeyMetadata.KeyState != types.KeyStateCreating {
			return out.KeyMetadata, nil
		}
		if !delay.Sleep(ctx, 50*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// create creates a key or a replica with the properties that cannot change.
func (s *Seeder) create(ctx context.Context, k *Key, region string) error {
	if region != k.Region {
		_, err := s.in(k.Region).ReplicateKey(ctx, &kms.ReplicateKeyInput{KeyId: &k.ID, ReplicaRegion: &region, Policy: operation.Optional(string(k.Policy))})
		return err
	}
	in := operator.CreateKeyInput{KeyId: &k.ID, KeySpec: aws.String(string(k.Spec)), KeyUsage: aws.String(string(k.Usage))}
	if k.Origin != "" {
		in.Origin = aws.String(string(k.Origin))
	}
	if k.KeyStore != "" {
		if s.stores[k.KeyStore] == "" {
			return fmt.Errorf("key store %s was deleted; remove it and its keys from the file", k.KeyStore)
		}
		in.Origin, in.CustomKeyStoreId = aws.String(string(types.OriginTypeAwsCloudhsm)), aws.String(s.stores[k.KeyStore])
	}
	if !k.Material.Empty() {
		material, err := k.material()
		if err != nil {
			return err
		}
		in.KeyMaterial = material
	}
	return s.operator(region).Call(ctx, "CreateKey", &in, nil)
}

func applyKeyPolicy(ctx context.Context, c *kms.Client, k *Key) error {
	if k.Policy == "" {
		return nil
	}
	old, err := c.GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: &k.ID})
	if err != nil || sameJSON(normalised(aws.ToString(old.Policy)), normalised(string(k.Policy))) {
		return err
	}
	_, err = c.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: &k.ID, Policy: aws.String(string(k.Policy))})
	return err
}

// normalised returns a key policy in the form that KMS shows.
func normalised(document string) string {
	d, err := policy.Parse([]byte(document))
	if err != nil {
		return document
	}
	d.NameRoots()
	return string(d.JSON())
}

// applyTags gives the key exactly the tags in the file.
func applyTags(ctx context.Context, c *kms.Client, k *Key) error {
	if !k.has("tags") {
		return nil
	}
	var surplus []string
	missing := map[string]string{}
	for key, value := range k.Tags {
		if catalog.CheckTagCharacters(key, value) == nil { // Read has warned of the others
			missing[key] = value
		}
	}
	pages := kms.NewListResourceTagsPaginator(c, &kms.ListResourceTagsInput{KeyId: &k.ID})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		for _, t := range page.Tags {
			value, wanted := k.Tags[*t.TagKey]
			if !wanted {
				surplus = append(surplus, *t.TagKey)
			} else if value == aws.ToString(t.TagValue) {
				delete(missing, *t.TagKey)
			}
		}
	}
	if len(surplus) > 0 {
		if _, err := c.UntagResource(ctx, &kms.UntagResourceInput{KeyId: &k.ID, TagKeys: surplus}); err != nil {
			return err
		}
	}
	if len(missing) == 0 {
		return nil
	}
	var tags []types.Tag
	for key, value := range missing {
		tags = append(tags, types.Tag{TagKey: &key, TagValue: &value})
	}
	_, err := c.TagResource(ctx, &kms.TagResourceInput{KeyId: &k.ID, Tags: tags})
	return err
}

// warnDisabled logs that a change is postponed until the key is enabled. The seeder does not enable it for a moment: others could use it then.
// If keyward died in that moment, the key would stay enabled.
func (s *Seeder) warnDisabled(k *Key, what string) {
	s.log.Warn(what, "key", k.ID, "repair", "aws kms enable-key --region "+s.in(k.Region).Options().Region+" --key-id "+k.ID)
}

func (s *Seeder) applyRotation(ctx context.Context, c *kms.Client, k *Key, disabled bool) error {
	differs, err := rotationDiffers(ctx, c, k)
	if err != nil || !differs {
		return err
	}
	if !disabled {
		if err = setRotation(ctx, c, k); !isCode(err, "DisabledException") {
			return err
		}
		// Another process that applies the same file has disabled the key meanwhile.
		if differs, err = rotationDiffers(ctx, c, k); err != nil || !differs {
			return err
		}
	}
	s.warnDisabled(k, "the rotation setting of a disabled key is not changed")
	return nil
}

func rotationDiffers(ctx context.Context, c *kms.Client, k *Key) (bool, error) {
	now, err := c.GetKeyRotationStatus(ctx, &kms.GetKeyRotationStatusInput{KeyId: &k.ID})
	if err != nil {
		return false, err
	}
	days := 0
	if now.KeyRotationEnabled {
		days = int(aws.ToInt32(now.RotationPeriodInDays))
	}
	return days != *k.RotationDays, nil
}

func setRotation(ctx context.Context, c *kms.Client, k *Key) error {
	if *k.RotationDays == 0 {
		_, err := c.DisableKeyRotation(ctx, &kms.DisableKeyRotationInput{KeyId: &k.ID})
		return err
	}
	_, err := c.EnableKeyRotation(ctx, &kms.EnableKeyRotationInput{KeyId: &k.ID, RotationPeriodInDays: aws.Int32(int32(*k.RotationDays))})
	return err
}

// addAliases creates the aliases of the key. An alias of another key moves.
func (s *Seeder) addAliases(ctx context.Context, c *kms.Client, k *Key, region string) error {
	if !k.has("aliases") {
		return nil
	}
	has, err := aliasesOf(ctx, c, k)
	if err != nil {
		return err
	}
	for _, alias := range without(k.Aliases, has) {
		_, err := c.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &alias, TargetKeyId: &k.ID})
		if isCode(err, "AlreadyExistsException") {
			err = move(ctx, c, alias, k)
		}
		if err != nil {
			return err
		}
	}
	if k.has("id") && len(without(has, k.Aliases)) > 0 { // without an ID, an alias may have led to a key that others use, too
		s.mu.Lock()
		defer s.mu.Unlock()
		s.surplus = append(s.surplus, member{k, region})
	}
	return nil
}

// move points an alias to k. KMS does not move it between keys of different kinds, so then it is made again.
func move(ctx context.Context, c *kms.Client, alias string, k *Key) error {
	_, err := c.UpdateAlias(ctx, &kms.UpdateAliasInput{AliasName: &alias, TargetKeyId: &k.ID})
	if !isCode(err, "ValidationException") {
		return err
	}
	if _, err := c.DeleteAlias(ctx, &kms.DeleteAliasInput{AliasName: &alias}); err != nil && !isCode(err, "NotFoundException") {
		return err
	}
	_, err = c.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &alias, TargetKeyId: &k.ID})
	if isCode(err, "AlreadyExistsException") { // as in created
		_, err = c.UpdateAlias(ctx, &kms.UpdateAliasInput{AliasName: &alias, TargetKeyId: &k.ID})
	}
	return err
}

// removeAliases deletes the aliases that the file does not give the key.
func (s *Seeder) removeAliases(ctx context.Context, k member) error {
	c := s.in(k.region)
	has, err := aliasesOf(ctx, c, k.Key)
	if err != nil {
		return err
	}
	for _, alias := range without(without(has, k.Aliases), s.postponed) {
		if _, err := c.DeleteAlias(ctx, &kms.DeleteAliasInput{AliasName: &alias}); err != nil && !isCode(err, "NotFoundException") {
			return err
		}
	}
	return nil
}

func aliasesOf(ctx context.Context, c *kms.Client, k *Key) (names []string, err error) {
	pages := kms.NewListAliasesPaginator(c, &kms.ListAliasesInput{KeyId: &k.ID})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, a := range page.Aliases {
			names = append(names, aws.ToString(a.AliasName))
		}
	}
	return names, nil
}
