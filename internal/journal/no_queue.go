package journal

import "context"

// A registrar without a queue, such as one of package clustertest, says so. The lack of a dispatcher proves nothing,
// because a registrar that starts or stops has none either.

// DenyQueue answers [LacksQueue] until stop is called.
func DenyQueue(bus Bus, realm string) (stop func(), err error) {
	return bus.Subscribe(newSubjects(realm).noQueue(), "", func(_, reply string, _ []byte) {
		if reply != "" {
			_ = bus.Publish(reply, "", []byte{wireVersion}) // If it is lost, the node asks again.
		}
	})
}

// LacksQueue reports whether a registrar says that it keeps no queue.
func LacksQueue(ctx context.Context, bus Bus, realm string) bool {
	_, err := bus.Request(ctx, newSubjects(realm).noQueue(), nil)
	return err == nil
}
