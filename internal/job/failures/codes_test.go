package failures

import (
	"fmt"
	"strings"
	"testing"
)

func TestCodes_tellCausesApartUnlikeOtherNumbers(t *testing.T) {
	t.Parallel()
	// Each of the groups has the values that commas join.
	for format, groups := range map[string]string{
		"ERROR: query failed (SQLSTATE %s)":        "23505 40001 53300 42P01 42P02",
		"Error %s from mysql":                      "1062 1213 1234567,7654321",
		"mysql error: %s":                          "1062 1213",
		`{"code":%s}`:                              "-32601 -32602 1062",
		"failed with error_code:%s":                "1062 1213",
		"exit code %s":                             "1 2 3221225477 0xC0000005 0xC0000409",
		"%s: it went wrong":                        "ORA-00942 ORA-00001 TS2345 TS2322 E0308 E0502 E1,E2 INV-1001,INV-1002",
		"dial tcp %s: connect: connection refused": "10.0.0.1:5432,10.0.0.3:5432 10.0.0.2:6379 10.0.0.1:41234,10.0.0.2:50001",
		"dial tcp [::1]:%s: i/o timeout":           "5432 6379 41234,50001",
		"read tcp 10.0.0.1:%s: reset":              "41234->10.0.0.2:443,50001->10.0.0.3:443 41234->10.0.0.2:22",
		"cannot reach %s":                          "10.0.0.1,10.0.0.2 10.0.0.1:80 10.0.0.1:443",
		"connect to db port %s failed":             "5432 3306 41234,50001",
		"order %s is late":                         "1062,1213,E1062,E1213",
		"error %s of 7000":                         "3,4,1062,1213",
		"error: %s parcels are late":               "1062,1213",
		"status %s":                                "1500ms,2500ms 2030-01-01,2030-01-02",
		"no such zip code %s":                      "94103,10001",
		"panic at main.go:%s":                      "22,80,81",
	} {
		var m memory
		for value := range strings.FieldsSeq(strings.ReplaceAll(groups, ",", " ")) {
			m.addProgram("", fmt.Sprintf(format, value))
		}
		if got := countsOf(t, &m); len(got) != len(strings.Fields(groups)) {
			t.Errorf("%q with %s makes the groups %v", format, groups, got)
		}
	}
}
