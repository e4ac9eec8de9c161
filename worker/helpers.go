package worker

import _ "embed" // For the sources of the helpers.

//go:generate go run ./internal/assemble python worker.py

// Python is the source of worker.py, which turns a Python program into a worker. The
// module needs only the standard library: copy it next to the program.
//
//go:embed worker.py
var Python string

// NodeJS is the source of worker.cjs, which does the same for programs in JavaScript and
// TypeScript. It needs only Node.js.
//
//go:embed worker.cjs
var NodeJS string
