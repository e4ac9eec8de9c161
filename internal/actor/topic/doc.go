// Package topic carries the values of topics between nodes, and hands them to subscriptions.
//
// It uses links and no subjects of NATS. So it needs no permissions, and a key is only bytes in a payload.
//
// # Words
//
// A publisher and a reader are one node's parts in one topic. A reader opens one task at each publisher, also on its own
// node. The publisher's end of it is a feed, and the reader's end a source. Both outlast the task, which is opened again
// after a lost link. A doubt is a gap of unknown size, which a subscription gets as a Lagged of zero.
//
// # Rules
//
//  1. Each side registers its name, and then looks up the other's. So of two newcomers, at least one sees the other.
//  2. A new publisher waits for the keys of its readers, and a new subscription until the publishers have its key. Both
//     waits are short. A publisher tells when it last published a key before it knew of the reader. Subscriptions that
//     are older than that get a doubt.
//  3. A feed numbers the values of each key, and keeps them until the reader confirms them. If it is full, it drops the
//     oldest and sends their numbers. A source skips numbers that it has had, and counts those that are missing.
//  4. A publisher that ends says so after its last value. If one stays away without that, all subscriptions get a doubt.
//  5. An entity or singleton gives back its name after its values are confirmed, or after a second. A reader lets the
//     first value of a successor wait for the earlier node. Values that still come later count as missed.
//
// One mutex, that of the [Hub], guards all state. Nothing waits, encodes or copies a value while holding it.
package topic
