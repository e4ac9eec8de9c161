package value

import "reflect"

// replace calls change for the content of each interface in v, innermost first, and stores the result in the
// interface. v must be settable.
func replace(v reflect.Value, p *plan, change func(any) any) {
	if !p.has(holdsAny) {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		if changed := replaced(v.Interface(), change); changed != nil {
			v.Set(reflect.ValueOf(changed))
		}
	case reflect.Pointer:
		if !v.IsNil() {
			replace(v.Elem(), p.elem, change)
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			replace(v.Index(i), p.elem, change)
		}
	case reflect.Map: // Map elements are not addressable.
		eachEntry(v, func(part reflect.Value) { replace(part, p.elem, change) })
	case reflect.Struct:
		for i := range p.fields {
			if part, ok := read(v, p.fields[i].index); ok {
				replace(part, p.fields[i].plan, change)
			}
		}
	}
}

// eachEntry calls f with a settable copy of each element of a map, and stores the copy in the map. It skips
// elements whose key is NaN, because they cannot be looked up.
func eachEntry(v reflect.Value, f func(part reflect.Value)) {
	for _, key := range v.MapKeys() {
		if old := v.MapIndex(key); old.IsValid() {
			part := reflect.New(v.Type().Elem()).Elem()
			part.Set(old)
			f(part)
			v.SetMapIndex(key, part)
		}
	}
}

// replaced applies change to v and the content of each interface in it, innermost first, and returns the result. It may
// modify v.
func replaced(v any, change func(any) any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = replaced(v[i], change)
		}
	case map[string]any:
		for key, part := range v {
			v[key] = replaced(part, change)
		}
	case map[any]any:
		for key, part := range v {
			// A NaN key is never found, and storing it would add entries without end.
			if _, found := v[key]; found {
				v[key] = replaced(part, change)
			}
		}
	}
	return change(v)
}

// narrowed returns a map[string]any instead of a map[any]any, if all of its keys are strings.
func narrowed(v any) any {
	wide, ok := v.(map[any]any)
	if !ok {
		return v
	}
	names := make(map[string]any, len(wide))
	for key, part := range wide {
		name, ok := key.(string)
		if !ok {
			return v
		}
		names[name] = part
	}
	return names
}
