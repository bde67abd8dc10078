package seed

import "slices"

// HasSecrets reports whether the file publishes key material or an access key.
func (f *File) HasSecrets() bool {
	return slices.ContainsFunc(f.Keys, func(k Key) bool { return !k.Material.Empty() }) ||
		slices.ContainsFunc(f.Users, func(u User) bool { return !u.AccessKey.Secret.Empty() })
}
