-- Only copies that keep no state use these tables.

-- Such copies have the tables, and no other registrar may use them.
ALTER TABLE tandem_meta ADD IF NOT EXISTS sealed boolean NOT NULL DEFAULT false;

-- What the state directory of a server has otherwise. All of it is sealed.
CREATE TABLE IF NOT EXISTS tandem_shared (
	name    text PRIMARY KEY,
	version bigint NOT NULL, -- It is new after each change.
	sealed  bytea NOT NULL
);

-- The copies that run. Each renews its row, and the others remove one that is no longer renewed.
CREATE TABLE IF NOT EXISTS tandem_copies (
	name    text PRIMARY KEY,
	data    jsonb NOT NULL, -- Its id and addresses.
	server  text NOT NULL, -- The start of PostgreSQL that has stored the row.
	renewed timestamptz NOT NULL
);

-- Which copy votes on leases; see package lease. There is one row.
CREATE TABLE IF NOT EXISTS tandem_voter (
	one     boolean PRIMARY KEY DEFAULT true CHECK (one),
	version bigint NOT NULL DEFAULT 0, -- It grows with each write.
	host    bigint NOT NULL DEFAULT 0, -- It is new each time that a copy takes the row, and zero if that is free.
	name    text NOT NULL DEFAULT '', -- Of the copy that has written the row.
	promise interval NOT NULL DEFAULT '0', -- How long leases may last after the host's last answer.
	ceiling bigint NOT NULL DEFAULT 0, -- No fencing number was higher.
	state   bytea, -- What a host has left for the next one.
	server  text NOT NULL DEFAULT '' -- The run of PostgreSQL that has stored the row.
);
INSERT INTO tandem_voter DEFAULT VALUES ON CONFLICT DO NOTHING;
