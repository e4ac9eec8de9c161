-- Only copies that keep no state use these tables. Release 0.6 ignores them, and can go on using the others.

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

-- Which copy votes on leases. There is one row.
CREATE TABLE IF NOT EXISTS tandem_voter (
	one     boolean PRIMARY KEY DEFAULT true CHECK (one),
	id      uuid NOT NULL, -- It is new each time that a copy takes over.
	renewed timestamptz NOT NULL
);
INSERT INTO tandem_voter (id, renewed) VALUES (gen_random_uuid(), '-infinity') ON CONFLICT DO NOTHING;
