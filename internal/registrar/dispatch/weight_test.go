package dispatch

import (
	"reflect"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// growEach makes each text and list in v long, one at a time, and calls check with its path.
func growEach(v reflect.Value, path string, check func(path string)) {
	const long = 6000
	if !v.CanSet() {
		return
	}
	defer v.SetZero()
	switch v.Kind() {
	case reflect.String:
		v.SetString(strings.Repeat("x", long))
		check(path)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		growEach(v.Elem(), path, check)
	case reflect.Struct:
		for i := range v.NumField() {
			growEach(v.Field(i), path+"."+v.Type().Field(i).Name, check)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			v.SetBytes(queue.Marshal(make([]byte, long))) // Some must be valid CBOR.
			check(path)
			return
		}
		n := long / int(v.Type().Elem().Size())
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		check(path)
		v.SetLen(1)
		growEach(v.Index(0), path+"[0]", check)
	case reflect.Map, reflect.Interface:
		panic("growEach cannot fill " + path)
	default:
	}
}

func TestWeight_coversEachTextAndList(t *testing.T) {
	t.Parallel()
	e := &store.Entry{Record: new(journal.RunRecord), Waiting: new(queue.Waiting)}
	check := func(path string) {
		if strings.HasPrefix(path, "Waiting.Cancel.") { // No waiting run has it.
			return
		}
		if size, weight := 2*len(queue.Marshal(e)), weightOf(e); size > weight {
			t.Errorf("with a long %s, two copies of the run take %d bytes, but its weight is %d", path, size, weight)
		}
	}
	growEach(reflect.ValueOf(e.Record).Elem(), "Record", check)
	growEach(reflect.ValueOf(e.Waiting).Elem(), "Waiting", check)
}
