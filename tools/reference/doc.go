// Package reference has the tests that generate pages of the manual's Reference from the code. Each test compares its
// page with the code, or writes it if REWRITE_DOCS is 1, as "make docs" does.
//
// The prose of a page is in the file NAME.tmpl, where a line like {{gateway}} stands for a table. The rows come from
// marked comments. Such a comment stands right above its code, runs to the end of its paragraph, and is Markdown.
//
// # Log events
//
// Every message of level info or above needs this comment at one of the calls that log it:
//
//	// Log: What it means. What to do.
//
// If the level is a variable, the mark names the levels, as in "Log (warn, error):".
//
// # Metrics and alerts
//
// The text of a metric is its description in the code, unless a comment that begins with "Metric:" replaces it. The
// labels of a node's metric are the keys that the comment of its constant names. Every alert in alerts.yaml needs the
// two comments "# When:" and "# Do:".
//
// # Limits
//
// Mark only limits that users meet. The mark names the table, and the setting is optional:
//
//	// Limit (calls): Size of a message: {bytes}. What happens at the limit. Setting: `limits.max_message`.
//
// Values are never written out. {} is the constant or default below the comment, and {name} is a field in that line
// or a constant of the package. {bytes} and {name bytes} print them as sizes.
//
// In the clients for Python and TypeScript, the comment stands above a constant. If that is a time, {seconds} or
// {milliseconds} names its unit.
package reference
