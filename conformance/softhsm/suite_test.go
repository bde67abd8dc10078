package softhsm

import (
	"flag"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

var sources = flag.String("pkcs11test", "", "the directory of a clone of github.com/google/pkcs11test")

// edits make pkcs11test log in before it uses keys, and use AES-128 and RSA-2048 where it would choose DES and RSA-1024.
const edits = `
sed -i 's/\bReadOnlySessionTest\b/ROEitherSessionTest/; s/\bReadWriteSessionTest\b/RWEitherSessionTest/' \
	cipher.cc digest.cc hmac.cc key.cc keypair.cc object.cc rng.cc sign.cc tookan.cc
sed -i 's/SecretKeyTest : public ReadOnly/SecretKeyTest : public ROEither/; s/CKM_DES3_KEY_GEN/CKM_AES_KEY_GEN/; s/keylen = -1/keylen = 16/' pkcs11test.h
sed -i 's/modulus_bits = 1024/modulus_bits = 2048/' *.cc pkcs11test.h
`

// TestSuite runs Google's tests of PKCS #11 modules. Through keyward's library, exactly the exceptions fail. p11-kit's library hides mechanisms
// and answers some calls itself, so through it keyward must pass the other tests only if SoftHSM2 does.
func TestSuite(t *testing.T) {
	if *sources == "" {
		t.Skip("needs the tests' source: -args -pkcs11test=DIR (conformance/softhsm/README.md)")
	}
	forwarded, theirs := newPeers(t)
	own := peer{library: ownLibrary(t), pin: forwarded.pin, data: forwarded.data}
	dir := t.TempDir()
	build := exec.Command("sh", "-ec", `cp -r "$0"/. . && rm -f *.o pkcs11test`+edits+`make -j2 pkcs11test`, *sources)
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building pkcs11test: %v\n%s", err, out)
	}
	program := filepath.Join(dir, "pkcs11test")
	var direct, throughKit, softhsm results
	var both sync.WaitGroup
	both.Go(func() { direct, throughKit = runSuite(t, program, own), runSuite(t, program, forwarded) })
	both.Go(func() { softhsm = runSuite(t, program, theirs) })
	both.Wait()
	t.Logf("of %d tests, keyward passes %d through its library and %d through p11-kit's; SoftHSM2 passes %d through p11-kit's",
		len(direct), direct.passed(), throughKit.passed(), softhsm.passed())

	names := slices.Sorted(maps.Keys(direct))
	excepted := make(map[string]bool)
	for _, e := range exceptions {
		for pattern := range strings.FieldsSeq(e.tests) {
			used := false
			for _, name := range names {
				if matches, _ := path.Match(pattern, name); matches { // a malformed pattern is not used
					used, excepted[name] = true, true
					if direct[name] {
						t.Errorf("%s passes, but is an exception: %s", name, e.reason)
					}
				}
			}
			if !used {
				t.Errorf("the exception %s matches no test", pattern)
			}
		}
	}
	for _, name := range names {
		switch {
		case excepted[name]:
		case !direct[name]:
			t.Errorf("%s fails through keyward's library", name)
		case softhsm[name] && !throughKit[name] && !slices.Contains(exceptionsOfP11Kit, name):
			t.Errorf("%s fails through p11-kit's library, but passes with SoftHSM2", name)
		}
	}
}

// results say for each test whether it passed.
type results map[string]bool

func (r results) passed() (n int) {
	for _, ok := range r {
		if ok {
			n++
		}
	}
	return n
}

var (
	started  = regexp.MustCompile(`(?m)^\[ RUN      \] (\S+)$`)
	success  = regexp.MustCompile(`(?m)^\[       OK \] (\S+) \(`)
	finished = regexp.MustCompile(`(?m)^\[==========\] \d+ tests .* ran\.`)
)

// runSuite runs all tests with a module.
func runSuite(t *testing.T, program string, p peer) results {
	// -S also sets the user's PIN, so -u comes after it.
	run := exec.Command(program, "-l", filepath.Dir(p.library), "-m", filepath.Base(p.library), "-S", "0", "-u", p.pin, "-o", p.pin)
	run.Env = append(os.Environ(), p11Kit+"="+p.address, "KEYWARD_DATA="+p.data)
	out, err := run.Output()
	if !finished.Match(out) { // the exit status only says that some tests failed
		t.Errorf("%s %s: the tests did not end: %v\n%s", p.library, p.address, err, out)
	}
	all := make(results)
	for _, m := range started.FindAllSubmatch(out, -1) {
		all[string(m[1])] = false
	}
	for _, m := range success.FindAllSubmatch(out, -1) {
		all[string(m[1])] = true
	}
	return all
}

// exceptionsOfP11Kit are the tests that keyward fails only through p11-kit 0.24.
var exceptionsOfP11Kit = []string{
	"ROEitherSessionTest.GenerateRandomBadArguments", // it sends the same for a NULL pointer and for an empty buffer, which is valid
	"ROEitherSessionTest.GenerateKeyInvalid",         // it checks the pointer for the result only after a success, and DES fails
}

// exceptions are the tests that keyward fails, as patterns for path.Match.
var exceptions = []struct{ reason, tests string }{
	{"HSMs have no keys for DES and 3DES", `
		Ciphers/SecretKeyTest.*/[0-3] Duals/DualSecretKeyTest.DigestEncrypt/[0-3] ROUserSessionTest.Wrap* ROUserSessionTest.UnwrapInvalid
		ROEitherSessionTest.CreateSecretKeyAttributes ROEitherSessionTest.SecretKeyTestVectors
		RWEitherSessionTest.FindObjectSubset RWEitherSessionTest.TookanAttackA1`},
	{"C_DigestKey is not served: it would need the values of sensitive keys outside of the HSMs", `Digests/DigestTest.DigestKey*/[1-4]`},
	{"the number that the test takes for unknown is that of CKM_CLOUDHSM_SP800_108_COUNTER_KDF", `PKCS11Test.GetMechanismInfoInvalid`},
	{"RSA keys have at least 2,048 bits", `ROEitherSessionTest.CreateKeyPairObjects`},
	{"in FIPS mode, HSMs do not encrypt with PKCS #1 v1.5", `
		KeyPairTest.EncryptDecrypt RWEitherSessionTest.TookanAttackA2 Ciphers/SecretKeyTest.EncryptDecryptInitInvalid/[45]`},
	{"like SoftHSM2, keyward lets programs mix the functions for one part and for several", `
		Ciphers/SecretKeyTest.EncryptModePolicing[12]/[45] Digests/DigestTest.Digest*Intersperse/[1-4]`},
	{"AWS's library has no data objects either", `DataObjectTest.* RWEitherSessionTest.CreateCopyDestroyObject`},
	{"security officers do not log in: cloudhsm-cli manages users", `
		RWSOSessionTest.SOSessionFail RWSOSessionTest.UserLoginFail RWUserSessionTest.SOLoginFail ReadWriteSessionTest.SOLogin
		ReadOnlySessionTest.SOLoginFail ReadWriteSessionTest.ReadOnlySessionSOLoginFail`},
}
