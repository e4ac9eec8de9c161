package work

import "context"

// Divert passes the payload of each message of the stream in which ctx runs to sink, in place of its readers. That takes
// neither memory nor a goroutine. sink runs on the reader of a link, so it must not block, and must not keep the payload.
//
// The stream must make its sender wait, and must not have been read. A message counts as unread until took is called
// for it. The library sets this function.
var Divert func(ctx context.Context, sink func(payload []byte)) (took func())
