package newseal_test

import (
	"strings"
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation/newseal"
)

func TestCheckVariables(t *testing.T) {
	keyFile := newseal.Flags{SealKey: "/a"}

	for _, c := range []struct {
		variables string
		flags     newseal.Flags
		mistake   bool
	}{
		{variables: "KEYWARD_SEAL_PASSPHRASE=", mistake: true},
		{variables: "KEYWARD_SEAL_PASSPHRASE=", flags: keyFile, mistake: true},
		{variables: "KEYWARD_SEAL_KEY=SECRET", mistake: true},
		{variables: "KEYWARD_SEAL_KEY=", mistake: true},
		{variables: "KEYWARD_SEAL_KEY_FILE=SECRET", mistake: true},
		{variables: "KEYWARD_SEAL_PASSWORD=SECRET", mistake: true},
		{variables: "KEYWARD_PASSPHRASE=SECRET", mistake: true},
		{variables: "keyward-seal-passphrase=SECRET", mistake: true},
		{variables: "KEYWARD_SEAL_OPTIONS=--seal=tpm", mistake: true},
		{variables: "KEYWARD_SEAL=tpm", flags: keyFile, mistake: true},

		{variables: "KEYWARD_SEAL_PASSPHRASE=SECRET KEYWARD_SEAL_HINT=paper"},
		{variables: "KEYWARD_SEAL_PASSPHRASE=", flags: newseal.Flags{SealPassphraseFile: "/a"}},
		{variables: "KEYWARD_SEAL_KEY=SECRET KEYWARD_SEAL=/a KEYWARD_SEAL_PASSPHRASE_FILE=", flags: keyFile},
		{variables: "KEYWARD_SEAL_OPTIONS= KEYWARD_SEAL_PROFILE=a KEYWARD_BACKUP_PASSPHRASE=a SEAL_KEY=a"},
		{variables: "KEYWARD_SEAL_SERVICE_HOST=a KEYWARD_SEAL_SERVICE_PORT_HTTPS=1 KEYWARD_SEAL_PORT=a"},
		{variables: "KEYWARD_SEAL_PORT_443_TCP_ADDR=a KEYWARD_SEAL_KEY_SERVICE_HOST=a KEYWARD_SEALED_BY=a"},
	} {
		err := newseal.CheckVariables(strings.Fields(c.variables), c.flags)
		if (err != nil) != c.mistake || err != nil && strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestHadSealInData(t *testing.T) {
	type flags = map[string][]string
	keyFile := rootkey.Seal{Kind: "key file"}
	passphrase := rootkey.Seal{Kind: "passphrase (PBKDF2-SHA512, 600000)"}
	keyFirst := []rootkey.Seal{keyFile, passphrase}

	for name, c := range map[string]struct {
		original newseal.Original
		want     bool
	}{
		"recorded":         {newseal.Original{SealInData: new(true)}, true},
		"recorded outside": {newseal.Original{SealInData: new(false), Flags: flags{}, Seals: keyFirst}, false},
		"left over":        {newseal.Original{SealInData: new(true), Flags: flags{"seal": {"tpm"}}}, false},
		"no seal flags":    {newseal.Original{Flags: flags{}, Seals: keyFirst}, true},
		"no settings":      {newseal.Original{Seals: keyFirst}, false},
		"nodes":            {newseal.Original{Nodes: true, Flags: flags{}, Seals: keyFirst}, false},
		"variable":         {newseal.Original{Flags: flags{}, Seals: []rootkey.Seal{passphrase, keyFile}}, false},
		"passphrase file":  {newseal.Original{Flags: flags{"seal-passphrase-file": {"/p"}}, Seals: keyFirst}, false},
		"key file inside":  {newseal.Original{Flags: flags{"data": {"/d"}, "seal-key": {"/d/k"}}}, true},
		"key file outside": {newseal.Original{Flags: flags{"data": {"/d"}, "seal-key": {"/k"}}, Seals: keyFirst}, false},
	} {
		if got := c.original.HadSealInData(); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
