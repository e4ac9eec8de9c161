// Package fitness decides whether a server can serve, and tells the rest of its process and its nodes.
package fitness
