//go:build !unix

package process

import "os"

// inodeOf returns "", because pipes have no inodes here.
func inodeOf(*os.File) string { return "" }

// copy passes what the program writes to its [Tap], until the pipe ends.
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

// sync does nothing here, because a read would wait. On Unix, it passes on what the pipe holds now.
func (*tapped) sync() {}
