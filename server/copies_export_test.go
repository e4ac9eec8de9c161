package server

import "github.com/tandem-actors/tandem/internal/enroll"

// StateOf lets tests read the ledger of s, and make any token.
func StateOf(s *Server) *enroll.State { return s.state }
