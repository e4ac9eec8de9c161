package enroll

import (
	"cmp"
	"errors"
	"io/fs"
	"strconv"
)

// This file hides servers behind their front: a load balancer or proxy that is the only way to them.

// frontFile has the address of the front, or nothing.
const frontFile = "front"

// shown returns the servers that a client learns of. Behind a front, the others would only cost it time.
func (s *Service) shown(self Server) []Server {
	if s.Front != "" {
		host, port := SplitAddress(s.Front)
		self.Host = host
		self.API, _ = strconv.Atoi(port) // It is from ParseFront.
		return []Server{self}
	}
	return append([]Server{self}, s.ledger.Load().Others(self.Name)...)
}

// SaveFront stores the address of the server's front, or "", for [State.AddressFor].
func (s *State) SaveFront(front string) error {
	if _, err := readFile(s.dir, frontFile, asText); front == "" && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return writeFile(s.dir, frontFile, []byte(front))
}

// AddressFor returns the address at which a token of that kind is used.
func (s *State) AddressFor(kind Kind) (string, error) {
	self, err := s.Self()
	if err != nil || kind == JoinServer { // Servers need more ports of each other than a front has.
		return self.At(self.API), err
	}
	front, err := readFile(s.dir, frontFile, asText)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return cmp.Or(front, self.At(self.API)), nil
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
