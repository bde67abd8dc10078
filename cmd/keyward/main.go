// Command keyward is a self-hosted key management service that is compatible with AWS KMS. See README.md.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"keyward/internal/api/xks"
	"keyward/internal/command"
	"keyward/internal/storage/postgres"
)

func main() {
	log.SetOutput(xks.LogFilter{To: os.Stderr})
	// The first signal cancels ctx, so that the command can finish its work. The second one kills the process.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	status := command.Run(ctx, command.Process())
	postgres.AwaitConnections()
	os.Exit(status)
}
