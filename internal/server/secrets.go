package server

import (
	"context"
	"time"

	"keyward/internal/operator"
)

// knownSecrets implements operator.KnownSecrets.
type knownSecrets struct{ *core }

// Accepted implements operator.KnownSecrets.
func (k knownSecrets) Accepted() bool { return k.common.Dev }

// Since implements operator.KnownSecrets.
func (k knownSecrets) Since(ctx context.Context) (time.Time, error) {
	return k.data.DB.KnownSecretsSince(ctx)
}

// warn logs the warning of an installation with known secrets.
func (k knownSecrets) warn(ctx context.Context) error {
	since, err := k.Since(ctx)
	if err == nil && !since.IsZero() && !k.common.isDevCommand() {
		k.common.Log.Warn(operator.SecretsWarning(since))
	}
	return err
}
