package backup

import (
	"fmt"
	"os"
	"testing"

	"keyward/internal/keywardtest/must"
)

func TestPassphraseFromPipe(t *testing.T) {
	t.Parallel()
	read, write, err := os.Pipe()
	must.Do(t, err)
	t.Cleanup(func() { must.Do(t, read.Close()) })

	must.Value(write.WriteString("a passphrase that is long enough\n"))(t)
	must.Do(t, write.Close())

	request := startSite(t).request()
	request.PassphraseFile = fmt.Sprintf("/dev/fd/%d", read.Fd())
	must.Value(Write(t.Context(), request))(t)
}
