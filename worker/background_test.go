package worker

import (
	"bytes"
	"context"
	"testing"
)

func TestReport_takesANegativeTotalForUnknown(t *testing.T) {
	t.Parallel()
	var pipe bytes.Buffer
	conn := NewConn(&pipe, &pipe)
	Report(context.WithValue(t.Context(), jobKey{}, &Job{conn: conn, id: 1}), Progress{Done: 3, Total: -1})
	if f, err := conn.Read(); err != nil || string(f.Value) != `{"done":3}` {
		t.Errorf("the frame is %+v, %v", f, err)
	}
}
