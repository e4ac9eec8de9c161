package server

import "testing"

// The test stands for two processes whose counts meet, before the parts of the first listen.
func TestPorts_aChosenBlockIsTakenUntilItsRelease(t *testing.T) {
	t.Parallel()
	first, second := ports{Host: "127.0.0.1"}, ports{Host: "127.0.0.1"}
	release, err := first.choose()
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if first.Direct != first.API+blockSize-2 {
		t.Errorf("the ports %+v are not one block", first)
	}
	if release, err := second.takeBlock(first.API - 1); err == nil {
		release()
		t.Error("a second server got the block of the first")
	}
}

func TestPorts_aBlockWithThePortOfListenIsNotChosen(t *testing.T) {
	t.Parallel()
	p := ports{Host: "127.0.0.1", API: firstPort + blockSize - 1}
	if release, err := p.takeBlock(firstPort); err == nil {
		release()
		t.Error("another part could get the port of Listen")
	}
}
