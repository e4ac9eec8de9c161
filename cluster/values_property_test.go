package cluster_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

var (
	valuesSeed  = flag.Uint64("values.seed", 1, "first seed of the types that TestLongValues_generatedTypes generates")
	valuesServe = flag.Int("values.serve", 16, "that test calls an endpoint with every nth type; each takes long to compile")
	valuesKeep  = flag.String("values.keep", "", "directory in which that test leaves the types")
)

// No value changes without an error: within a node, between nodes, and as JSON beside
// encoding/json. Package reflect cannot make types with methods, so this test writes their source,
// and runs it with the program in testdata/values.
func TestLongValues_generatedTypes(t *testing.T) {
	t.Parallel()
	for i := range uint64(testkit.Long(t)) {
		if !t.Failed() { // Otherwise the next seed would overwrite the types that -values.keep keeps.
			sendGeneratedTypes(t, *valuesSeed+i)
		}
	}
}

func sendGeneratedTypes(t *testing.T, seed uint64) {
	dir := *valuesKeep
	if dir == "" {
		dir = t.TempDir()
	}
	program, err := filepath.Abs("testdata/values")
	if err != nil {
		t.Fatal(err)
	}
	types, overlay := filepath.Join(dir, "types.go"), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(program, "types.go"): types}})
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{types: generateTypes(seed), overlay: replace} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sources, err := os.ReadDir(program) // So that go test does not reuse a result after they have changed.
	if err != nil || len(sources) == 0 {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", "-overlay", overlay, "-gcflags=-N -l", program).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Errorf("seed %d: %v; -values.keep=DIR keeps the types", seed, err)
	}
}

// A generated type is described by what the test may expect of it.
type generated struct {
	name       string
	isSendable bool // No value of it may be refused.
	isStruct   bool
}

var formats = []string{"CBOR", "Binary", "Text", "JSON"}

// generateTypes returns the source of types with each combination of the eight methods that formats
// have, and of types without methods. A type may contain or embed earlier ones.
func generateTypes(seed uint64) []byte {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	g.WriteString("package main\n\nimport (\n\"math/big\"\n\"net/netip\"\n\"reflect\"\n\"sync\"\n\"time\"\n)\n\n")
	combinations := append(g.Perm(256), make([]int, 96)...)
	for range 64 { // Most real types have complete pairs.
		combinations = append(combinations, g.IntN(16)*0x11)
	}
	g.Shuffle(len(combinations), func(i, j int) { combinations[i], combinations[j] = combinations[j], combinations[i] })
	for i, methods := range combinations {
		g.declare(fmt.Sprintf("%c%d", "TTt"[g.IntN(3)], i), methods&15, methods>>4)
	}
	return []byte(g.String())
}

type generator struct {
	*rand.Rand
	strings.Builder
	types []generated
}

// declare writes a type that has the marshaling and unmarshaling methods of two sets of formats.
func (g *generator) declare(name string, writes, reads int) {
	t := generated{name: name, isSendable: true, isStruct: g.IntN(5) > 0}
	body := []string{"int", "string", "[]byte", "[4]byte", "[]string", "map[string]int", "float64", "time.Time", "big.Int"}[g.IntN(9)]
	if t.isStruct {
		body, t.isSendable = g.structure()
	}
	hasPair := writes&reads != 0
	t.isSendable = (t.isSendable || hasPair && !strings.Contains(body, "// embedded")) && reads&^writes&1 == 0 // A lone UnmarshalCBOR refuses fields.
	serve := ""
	if len(g.types)%*valuesServe == 0 {
		serve = "; serve[" + name + "]()"
	}
	fmt.Fprintf(g, "type %s %s\n\nfunc init() { add(reflect.TypeOf(new(%[1]s)).Elem(), %[3]t, %t)%s }\n", name, body, t.isSendable, hasPair, serve)
	for i, format := range formats {
		if writes>>i&1 != 0 {
			receiver, self := "*"+name, "v"
			if !strings.Contains(body, "sync.") && g.IntN(2) == 0 {
				receiver, self = name, "&v"
			}
			fmt.Fprintf(g, "func (v %s) Marshal%s() ([]byte, error) { return marshal(%[2]q, %s) }\n", receiver, format, self)
		}
		if reads>>i&1 != 0 {
			fmt.Fprintf(g, "func (v *%s) Unmarshal%s(b []byte) error { return unmarshal(%[2]q, b, v) }\n", name, format)
		}
	}
	g.types = append(g.types, t)
}

// structure returns a struct with exported, unexported and embedded fields. Their names are few, so
// that some shadow others.
func (g *generator) structure() (body string, isSendable bool) {
	var fields []string
	used := make(map[string]bool)
	isSendable = true
	exports := false
	hides := false
	for range 1 + g.IntN(3) {
		part := g.part(2)
		name, line := string(rune('A'+g.IntN(4))), ""
		switch g.IntN(8) {
		case 0, 1:
			name = strings.ToLower(name)
			line = name + " " + part.name
		case 2, 3:
			part = g.named()
			name = part.name[strings.IndexByte(part.name, '.')+1:]
			line = []string{"", "", "*"}[g.IntN(3)] + part.name + " // embedded"
		case 4:
			name = "mu"
			line = "mu sync.Mutex"
			part.isSendable = true
		default:
			line = name + " " + part.name + []string{"", "", " `json:\",omitzero\"`"}[g.IntN(3)]
		}
		if used[name] {
			continue
		}
		used[name], fields = true, append(fields, line)
		isHidden := name != "mu" && name[0] >= 'a' && (!strings.HasSuffix(line, "embedded") || !part.isStruct)
		hides, exports = hides || isHidden, exports || len(name) == 1 && !isHidden
		isSendable = isSendable && (part.isSendable || len(name) == 1 && isHidden)
	}
	return "struct {\n" + strings.Join(fields, "\n") + "\n}", isSendable && (exports || !hides)
}

// named returns a type that can be embedded.
func (g *generator) named() generated {
	if len(g.types) == 0 || g.IntN(4) == 0 {
		return generated{name: []string{"time.Time", "big.Int", "big.Rat", "netip.Addr"}[g.IntN(4)], isSendable: true, isStruct: true}
	}
	return g.types[g.IntN(len(g.types))]
}

// part returns the type of a field.
func (g *generator) part(depth int) generated {
	switch n := g.IntN(20); {
	case n == 0:
		return generated{name: "error"}
	case n < 5 && depth > 0:
		elem := g.part(depth - 1)
		elem.name = []string{"*", "[]", "[1]", "map[string]", "map[netip.Addr]"}[g.IntN(5)] + elem.name
		return elem
	case n < 11:
		return g.named()
	}
	return generated{name: []string{"int", "string", "bool", "float64", "[]byte", "any"}[g.IntN(6)], isSendable: true}
}
