package seed

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
)

// identify sets the IDs that the file leaves out. Such a key is the target of its aliases, unless that target is another key of the file.
// Otherwise it is new.
func (s *Seeder) identify(ctx context.Context) error {
	var unknown []*Key
	inFile := map[string]bool{} // by key ID
	for i := range s.file.Keys {
		if k := &s.file.Keys[i]; k.ID == "" {
			unknown = append(unknown, k)
		} else {
			inFile[k.ID] = true
		}
	}
	targets := map[string]map[string]string{} // key IDs by Region and alias
	hasAlias := map[string]bool{}             // by key ID
	for _, k := range unknown {
		if targets[k.Region] == nil {
			all, err := aliasTargets(ctx, s.in(k.Region))
			if err != nil {
				return err
			}
			targets[k.Region] = all
			for _, id := range all {
				hasAlias[id] = true
			}
		}
		// A key stays with the alias that it was created for, even if an alias of an earlier entry was moved to it.
		for _, alias := range k.Aliases {
			if id := targets[k.Region][alias]; k.ID == "" && !inFile[id] && id == s.derivedID(k, alias, 0) {
				k.ID, inFile[id] = id, true
			}
		}
	}
	for _, k := range unknown {
		s.followAliases(k, targets[k.Region], inFile)
	}
	for _, k := range unknown {
		for attempt := 0; k.ID == ""; attempt++ {
			if id := s.derivedID(k, k.Aliases[0], attempt); !inFile[id] && !hasAlias[id] { // a key whose alias was renamed keeps its ID
				k.ID, inFile[id] = id, true
			}
		}
	}
	return nil
}

// followAliases gives k the ID that its aliases name, and adds it to inFile. If they name two keys, that is a mistake: a guess would give
// programs the wrong key for their ciphertexts.
func (s *Seeder) followAliases(k *Key, targets map[string]string, inFile map[string]bool) {
	for _, alias := range k.Aliases {
		id := targets[alias]
		if id == "" || inFile[id] {
			continue
		}
		if k.ID != "" {
			s.note(k.line("aliases"), "aliases: %s points to key %s, but another listed alias points to %s; "+
				"remove one, or write id: and the ID of the key that all of them should point to", alias, id, k.ID)
			return
		}
		if k.ID, inFile[id] = id, true; len(k.Replicas) > 0 && !k.multiRegion() {
			s.note(k.line("replicas"), "replicas: %s is the single-Region key %s, which cannot change; remove replicas, or write another alias", alias, id)
		}
	}
}

// derivedID returns an ID for a new key. A random one would leave a second key behind if a start ends between CreateKey and CreateAlias,
// or if two processes apply the file together. Tests may contain these IDs, so the derivation must not change.
func (s *Seeder) derivedID(k *Key, alias string, attempt int) string {
	h := sha256.Sum256(fmt.Appendf(nil, "%s %s %s %d", aws.ToString(s.caller.Account), s.in(k.Region).Options().Region, alias, attempt))
	if k.multiRegion() {
		return fmt.Sprintf("mrk-%x", h[:16])
	}
	h[6], h[8] = h[6]&0x0f|0x40, h[8]&0x3f|0x80 // the version and variant of AWS's key IDs, see RFC 9562
	return fmt.Sprintf("%x-%x-%x-%x-%x", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}

// aliasTargets returns the key IDs of a Region's aliases.
func aliasTargets(ctx context.Context, c *kms.Client) (map[string]string, error) {
	targets := map[string]string{}
	pages := kms.NewListAliasesPaginator(c, &kms.ListAliasesInput{Limit: aws.Int32(100)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, a := range page.Aliases {
			targets[aws.ToString(a.AliasName)] = aws.ToString(a.TargetKeyId)
		}
	}
	return targets, nil
}
