package emulator

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
)

// HealthPath is LocalStack's health check, which most emulators have.
const HealthPath = "/_localstack/health"

// Health adds the emulator's report to keyward's own, unless the emulator has none.
func (p *Proxy) Health(ctx context.Context, own string) (string, error) {
	status, body, err := p.ask(ctx, http.MethodGet, HealthPath, http.Header{}, nil)
	if err != nil {
		return "", err
	}
	if status >= http.StatusBadGateway { // it is starting, or only a proxy in front of it runs
		return "", fmt.Errorf("the emulator's health check has status %d", status)
	}

	var merged, ours map[string]any
	_ = json.Unmarshal(body, &merged) // Moto answers that there is no such bucket
	services, ok := merged["services"].(map[string]any)
	if !ok || json.Unmarshal([]byte(own), &ours) != nil {
		return own, nil
	}

	maps.Copy(services, ours["services"].(map[string]any))
	maps.Copy(merged, ours)
	merged["services"] = services

	// Scripts search for LocalStack's format: one line, with a space after each colon.
	text, err := json.MarshalIndent(merged, "", "")
	return strings.NewReplacer(",\n", ", ", "\n", "").Replace(string(text)) + "\n", err
}
