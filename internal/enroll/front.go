package enroll

import (
	"errors"
	"io/fs"
	"net"
	"strconv"
)

// This file hides servers behind their front: a load balancer or proxy that is the only way to them.

// frontFile has the host:port of the front, or nothing.
const frontFile = "front"

// Behind returns s at the host:port of front, unless that is empty.
func (s Server) Behind(front string) Server {
	if host, port, err := net.SplitHostPort(front); err == nil {
		s.Host = host
		s.API, _ = strconv.Atoi(port) // It is from ParseAddress.
	}
	return s
}

// shown returns the servers that a client learns of. Behind a front, the others would only cost it time.
func (s *Service) shown(self Server) []Server {
	if s.Front != "" {
		return []Server{self.Behind(s.Front)}
	}
	return append([]Server{self}, s.ledger.Load().Others(self.Name)...)
}

// SaveFront stores the host:port of the server's front, or "", for [State.AddressFor].
func (s *State) SaveFront(front string) error {
	if _, err := readFile(s.dir, frontFile, asText); front == "" && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return writeFile(s.dir, frontFile, []byte(front))
}

// AddressFor returns the server at the address where a token of that kind is used.
func (s *State) AddressFor(kind Kind) (Server, error) {
	self, err := s.Self()
	if err != nil || kind == JoinServer { // Servers need more ports of each other than a front has.
		return self, err
	}
	front, err := readFile(s.dir, frontFile, asText)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return self, err
	}
	return self.Behind(front), nil
}

// AddNames makes all further certificates of the server valid for hosts.
func (s *State) AddNames(hosts []string) error {
	for _, host := range hosts {
		if err := s.addName(host); err != nil {
			return err
		}
	}
	return nil
}
