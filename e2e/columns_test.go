//go:build unix

package e2e_test

// Columns reach arguments, variables and files. Tags are on what is printed, and not in the logs.
func eachSplitsColumns(u *user) {
	u.write("a [1].txt", "text")
	const list = "\ufefffile;who\r\na [1].txt;\"Ann; Bob\"\r\n"
	const tag = "a [1].txt Ann; Bob\t"
	out := u.exits(0, `^a \[1\].txt Ann; Bob\tdone\n1 job `, list, "exec", "sh", "--each", "-", "--csv", "--header", ":", "--tag",
		"--results", "tagged", "--env", "NAME={who}", "--send", "{file}", "--fetch", "{1.}.copy",
		"--", `cp "$1" "$2"; echo "$NAME"; echo; echo done >&2`, "sh", "{file}", "{file.}.copy")
	u.equal(out, tag+"Ann; Bob\n"+tag+"\n")
	u.equal(u.read("*.copy"), "text")
	u.equal(u.read("tagged/*.out"), "Ann; Bob\n\n")
	u.equal(u.exits(2, `^error: .*line 1, .*\n  hint: .*--colsep ';'`, "a;1,5\n", "exec", "say", "--each", "-", "--csv"), "")
}
