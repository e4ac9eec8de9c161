//go:build !unix

package process

import "os"

// inodeOf returns "", because pipes have no inodes here.
func inodeOf(*os.File) string { return "" }

// copy reads the pipe until it ends.
func (p *tapped) copy() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		n, err := p.from.Read(p.buf[:])
		p.pass(n)
		if err != nil {
			return
		}
	}
}

// sync does nothing, because a read would wait.
func (*tapped) sync() {}
