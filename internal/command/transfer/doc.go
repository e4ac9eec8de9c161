// Package transfer is a command's end of the files of a job: it sends local files, and stores the fetched ones.
//
// A pool sends all that the patterns select, whether the job has touched it or not. So this end decides, by content,
// what becomes of each file:
//
//	F1 A file that the job has not touched is not written to the path from which it was sent.
//	F2 A result does not replace a local file that has changed meanwhile. Both are kept, and the fetch fails.
//	F3 A result does not replace that of another job of its batch. Both are kept, and the fetch fails.
//	F4 A link that leads to nothing of the job replaces no local file. Both are kept, and the fetch fails.
//	F5 If somebody has edited what a batch fetched earlier, the edit gets another name before a new result replaces it.
//	F6 A file gets its name only when it is complete.
//
// A [FetchLog] knows what the jobs of a batch have fetched. It also tells whether the files that a job sends have changed:
//
//	F7 Only their names and contents count.
//	F8 A result of the batch counts as the file that it has replaced. So fetching changes no job's inputs.
//
// Both clients follow the same rules. All three test them with the cases in clients/testdata/fetch.txt.
package transfer
