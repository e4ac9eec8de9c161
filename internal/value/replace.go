package value

import "reflect"

// replace replaces what the interfaces of v hold by what change returns for it, from the inside
// out. It can set v.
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
	case reflect.Map: // Its parts cannot be set.
		eachEntry(v, func(part reflect.Value) { replace(part, p.elem, change) })
	case reflect.Struct:
		for i := range p.fields {
			if part, ok := read(v, p.fields[i].index); ok {
				replace(part, p.fields[i].plan, change)
			}
		}
	}
}

// eachEntry calls f with a copy of each part of a map, which it then puts in its place. A part whose
// key is NaN has no place.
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

// replaced returns what an interface held, after replace. It may change v.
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
			if _, found := v[key]; found { // NaN is never found: it would be added, again and again.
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
