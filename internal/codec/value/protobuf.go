package value

import (
	"errors"
	"reflect"
)

// Generated protobuf messages have the method ProtoReflect. Its result offers the functions of protoiface.Methods,
// which package proto also calls. This file calls them by reflection, so that programs without protobuf do not
// import it. The method names are constants, because otherwise the linker would keep all methods of the program.

// isProtobuf reports whether t is a generated message.
func isProtobuf(t reflect.Type) bool {
	m, ok := t.MethodByName("ProtoReflect")
	return ok && m.Type.NumOut() == 1 && m.Type.Out(0).PkgPath() == "google.golang.org/protobuf/reflect/protoreflect"
}

func marshalProtobuf(v any) ([]byte, error) {
	const deterministic uint8 = 1 // protoiface.MarshalDeterministic
	out, err := callProtobuf(v, "Marshal", map[string]any{"Flags": deterministic})
	if err != nil {
		return nil, err
	}
	return out.FieldByName("Buf").Bytes(), nil
}

func unmarshalProtobuf(v any, data []byte) error {
	_, err := callProtobuf(v, "Unmarshal", map[string]any{"Buf": data, "Depth": MaxDepth})
	if errors.Is(err, errPanic) { // Only package proto can reach the registry of extensions.
		return errors.New("protobuf extensions are not supported: send the bytes from proto.Marshal")
	}
	return err
}

// callProtobuf calls a function of protoiface.Methods for the message v, with these fields in its input.
func callProtobuf(v any, function string, fields map[string]any) (out reflect.Value, err error) {
	message := reflect.ValueOf(v).MethodByName("ProtoReflect").Call(nil)[0]
	table := message.MethodByName("ProtoMethods").Call(nil)[0]
	if table.IsNil() || table.Elem().FieldByName(function).IsNil() {
		return out, errors.New("the message is not of a generated type: send the bytes from proto.Marshal")
	}
	f := table.Elem().FieldByName(function)
	in := reflect.New(f.Type().In(0)).Elem()
	in.FieldByName("Message").Set(message)
	for name, value := range fields {
		in.FieldByName(name).Set(reflect.ValueOf(value))
	}
	defer catch(&err)
	results := f.Call([]reflect.Value{in})
	err, _ = reflect.TypeAssert[error](results[1])
	return results[0], err
}
