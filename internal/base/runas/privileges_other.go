//go:build !linux

package runas

// Exec is Become, because only Linux can keep a part of root's privileges.
func (a Account) Exec(Privileges, []string) error { return a.Become() }

// RunIn is Run, unless dir is closed to the account.
func (a Account) RunIn(dir string, f func() error) error {
	if !a.CanRead(dir) {
		return f()
	}
	return a.Run(f)
}
