// Package notes keeps on disk which runs a node has begun, and their ends until the store has them.
//
// Each instance of a node writes one [File], and holds its lock for as long as the process lives. So several nodes can
// share a directory. A [Dir] finds the files that other instances have left, and says what each of them proves.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	N1  A file has every run that was noted and not forgotten. If a note cannot be
//	    written, the file is marked as incomplete, and is written anew when that works.
//	N2  Damage costs only the notes in it and after it, and makes the file incomplete.
//	N3  An instance has ended only if its file says so, or if this is the very file
//	    that it has written, on the same machine, and its lock is free.
//	N4  A missing note proves that a run has not begun only within one boot, or after
//	    an orderly stop. A disk may have lost writes, or may be from a snapshot.
//	N5  A file is at most twice as large as its notes, plus 2 MiB and one write.
//
// # Inside
//
// format.go has the bytes, file.go takes notes, and write.go has the two goroutines that write and sync them, for which
// [File.Close] waits. dir.go reads other files, and package provenance decides what they prove. default.go finds a directory
// for a node that was given none.
// position.go keeps the latest position of the store that a node has seen.
package notes
