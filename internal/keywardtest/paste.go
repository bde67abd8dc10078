package keywardtest

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"keyward/internal/keywardtest/shell"
)

// Paste runs commands that keyward has printed in one bash, in the directory dir, and answers each prompt with a password. It stops at the
// first command that fails. The output includes standard error.
func (i *Installation) Paste(dir, password string, commands ...string) (output string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	var script strings.Builder
	for _, command := range commands {
		fmt.Fprintf(&script, "{ :\n%s\n} || exit\n", command) // bash -e ignores a failure before &&
	}
	bash := exec.CommandContext(ctx, "bash", "-c", shell.Functions+script.String())
	bash.Dir, bash.Env, bash.Stdin = dir, i.Env(), strings.NewReader(strings.Repeat(password+"\n", len(commands)))
	bash.WaitDelay = time.Second
	out, err := bash.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w\n%s\n%s", err, strings.Join(commands, "\n"), out)
	}
	return string(out), err
}
