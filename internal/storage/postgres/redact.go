package postgres

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Redact describes a database URL for logs. It is rebuilt from the user, the servers and the
// database name, because a password can be in several parts of the original.
func Redact(url string) string {
	config, err := readURL(url)
	if err != nil {
		return "(invalid URL)"
	}

	var servers []string
	for _, server := range eachServer(config) {
		servers = append(servers, net.JoinHostPort(server.Host, strconv.Itoa(int(server.Port))))
	}
	return fmt.Sprintf("postgres://%s@%s/%s", config.User, strings.Join(slices.Compact(servers), ","), config.Database)
}
