package usertext

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var groupedAccount = regexp.MustCompile(`^(\d{4})[` + dashes + ` ](\d{4})[` + dashes + ` ](\d{4})$`)

// Account is Value for an account ID. It also accepts the three groups of digits that AWS's console shows.
func Account(text string) (string, error) {
	value, err := Value(text)
	return groupedAccount.ReplaceAllString(value, "$1$2$3"), err
}

// Duration reads a number of days, such as 30d, or the forms of time.ParseDuration.
func Duration(text string) (time.Duration, error) {
	value, err := Value(text)
	if err != nil {
		return 0, err
	}
	const day = 24 * time.Hour
	span, err := time.ParseDuration(value)
	if number, ok := strings.CutSuffix(value, "d"); ok {
		var days int64
		if days, err = strconv.ParseInt(number, 10, 32); err == nil && max(days, -days) > math.MaxInt64/int64(day) {
			return 0, fmt.Errorf("%s is out of range", value)
		}
		span = time.Duration(days) * day
	}
	if err != nil {
		return 0, fmt.Errorf("%q is neither a number of days (30d) nor a duration (36h)", value)
	}
	return span, nil
}
