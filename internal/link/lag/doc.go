// Package lag tells a slow link from a dead one.
//
//  1. A transfer of any size travels in pieces, and a [Window] bounds the bytes that are on their way. So heartbeats,
//     cancels and renewals never wait long behind it.
//  2. A timeout of [WithTimeout] does not count the time of the pieces that have arrived.
//  3. A [Gauge] measures how long messages queue on a connection, and timeouts get slack in proportion. An idle or fast
//     connection gets none, and silence never adds any. Slack begins at a delay of 200 ms, and is at most [MaxSlack].
package lag
