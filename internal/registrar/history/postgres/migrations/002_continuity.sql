-- This only adds to the tables, so tandem_meta.version stays. A migration raises it to its
-- own number only if registrars that do not know it must stop.

-- A publication refuses changes of a table without a primary key or this.
ALTER TABLE tandem_term REPLICA IDENTITY FULL;
ALTER TABLE tandem_meta REPLICA IDENTITY FULL,
	ADD migration integer,                      -- The number of the last migration.
	ADD cluster   text[] NOT NULL DEFAULT '{}', -- The fingerprints that the cluster has had.
	ADD server    text NOT NULL DEFAULT '',     -- The start of PostgreSQL that the registrars have accepted.
	ADD timeline  text NOT NULL DEFAULT '',     -- Of that server.
	ADD witnesses text[] NOT NULL DEFAULT '{}'; -- The registrars that miss no commit on a later server.

-- A row for each recent commit of a term. Updates of a single row would slow down beside a long transaction.
CREATE TABLE tandem_commits (
	stamp bigint PRIMARY KEY -- Microseconds since 1970, but always above the last one.
);
-- New tables lack nothing, whatever a registrar has seen elsewhere.
INSERT INTO tandem_commits SELECT CASE WHEN used THEN 1 ELSE date_part('epoch', now()) * 1e6 END FROM tandem_meta;
