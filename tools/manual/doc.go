// Package manual tests the pages in docs/: their size and form, and that the commands and programs in the parts Start,
// Guides and Go do what their pages show.
//
// Each such page runs from top to bottom, on three empty machines a, b and c. They are network namespaces with the
// names a.example, b.example and c.example, so the test needs Linux and root. Each has a home directory, in which its
// commands run. The commands find tandem, and python with the package tandem, in their PATH.
//
//	TANDEM_TEST_PYTHON=$(.ci/python) go test ./tools/manual -run 'TestPages/first-job' -v
//
// $TANDEM_TEST_BIN may name a directory that has the command tandem already. TestPages/README runs the console blocks of
// README.md in the same way.
//
// # Commands
//
// In a block of the language console, a line that begins with "$ " or "a$ " is a command for the machine a, and
// likewise for b and c. A backslash at its end continues it. Variables and the directory last for later commands.
//
// The lines below a command are its whole output, with that on standard error. If there are none, any output will
// do. The command must succeed, unless its output shows an error. Spaces between words count as one.
//
//	…         stands for any text within a line, and alone in a line for any number of lines
//	<name>    stands for a word, such as an id or a token; in later commands, it is that word
//
// A command with the comment "# keep it running" runs until the end of the page. The next command waits until it has
// printed the lines below it, among others.
//
// # Files
//
// A block in any other language is a file, except for the language text. The line before the block ends with the
// file's name in backquotes and a colon. The block is the whole file, and all machines get it.
//
// # Comments
//
// These comments, each in a line of its own, steer the test:
//
//	<!-- needs: ffmpeg -->    skips the page if that program is missing
//	<!-- run: COMMAND -->     runs a command that the reader need not see, such as one that makes sample files
//	<!-- eventually -->       repeats each command of the next block until it prints what the page shows
//	<!-- printed by TEXT -->  says that the next block is later output of the last running command that has TEXT
//	<!-- Ctrl-C in TEXT -->   interrupts that command, and waits for its end
//	<!-- not run: WHY -->     leaves out the next block
package manual
