-- The protocol of the registrars that use the tables, a slash, and the version of the one that has set it.
ALTER TABLE tandem_meta ADD IF NOT EXISTS build text NOT NULL DEFAULT '';

-- Registrars that do not read that column must stop.
UPDATE tandem_meta SET version = greatest(version, 8);
