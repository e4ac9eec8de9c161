-- The counts of the runs that have a batch or a label. Triggers keep them.
-- A change of runs only adds rows here, and so waits for no other. Readers add up the rows.
CREATE TABLE tandem_tallies (
	batch   uuid NOT NULL,
	label   text COLLATE "C" NOT NULL,
	repeats uuid NOT NULL,
	owner   text COLLATE "C" NOT NULL,
	actor   text COLLATE "C" NOT NULL,
	state   text COLLATE "C" NOT NULL,
	runs    bigint NOT NULL,
	newest  text COLLATE "C",
	since   timestamptz,
	ended   timestamptz,
	is_sum  boolean NOT NULL DEFAULT false,
	id      uuid PRIMARY KEY DEFAULT gen_random_uuid()
);
CREATE INDEX tandem_tallies_by_batch ON tandem_tallies (batch, label, repeats);
CREATE INDEX tandem_tallies_by_label ON tandem_tallies (label);
CREATE INDEX tandem_tallies_by_tail ON tandem_tallies (right(batch::text, 6));
CREATE INDEX tandem_tallies_to_sum ON tandem_tallies (batch) WHERE NOT is_sum;

-- The run that a run repeats. It is only in the CBOR of the head, whose seventh byte begins the run.
-- Texts and arguments may hold any bytes, so this goes from item to item. A damaged head causes no error.
CREATE FUNCTION tandem_repeats(head bytea) RETURNS uuid LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
	mark  bytea = decode('1450', 'hex');             -- The key 20, and the start of 16 bytes.
	items bigint = least(position(mark IN head), 1); -- Those of the run that are left. Most heads need no look.
	done  int = 6;                                   -- Bytes.
	kind int; n int; width int;
BEGIN
	WHILE items > 0 AND done + 18 <= length(head) LOOP
		IF substr(head, done + 1, 2) = mark THEN
			RETURN encode(substr(head, done + 3, 16), 'hex');
		END IF;
		kind = get_byte(head, done) >> 5;
		n = get_byte(head, done) & 31;
		width = CASE WHEN n < 24 THEN 0 ELSE 1 << (n - 24) END;
		IF width > 0 THEN
			n = ('x' || right('0000' || encode(substr(head, done + 2, width), 'hex'), 6))::bit(24)::int;
		END IF;
		done = done + 1 + width + CASE WHEN kind IN (2, 3) THEN n ELSE 0 END; -- Bytes and texts.
		items = items - 1 + CASE WHEN kind = 5 THEN 2 * n ELSE 0 END;         -- Maps. A run has no arrays or tags.
	END LOOP;
	RETURN NULL;
END $$;

CREATE FUNCTION tandem_tally() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE zero uuid = '00000000-0000-0000-0000-000000000000';
BEGIN
	INSERT INTO tandem_tallies
	SELECT coalesce(batch, zero), coalesce(label, ''), coalesce(tandem_repeats(head), zero), coalesce(owner, ''), coalesce(actor, ''),
		coalesce(state, ''), count(*) * TG_ARGV[0]::int, max(id::text COLLATE "C"), min(requested), max(ended)
	FROM entries WHERE batch IS NOT NULL OR label IS NOT NULL GROUP BY 1, 2, 3, 4, 5, 6;
	RETURN NULL;
END $$;
-- A dump is restored without a search path, and brings its own tallies.
CREATE TRIGGER tandem_added AFTER INSERT ON tandem_entries REFERENCING NEW TABLE entries
	WHEN (current_schema() IS NOT NULL) EXECUTE FUNCTION tandem_tally('1');
CREATE TRIGGER tandem_after AFTER UPDATE ON tandem_entries REFERENCING NEW TABLE entries EXECUTE FUNCTION tandem_tally('1');
CREATE TRIGGER tandem_before AFTER UPDATE ON tandem_entries REFERENCING OLD TABLE entries EXECUTE FUNCTION tandem_tally('-1');
CREATE TRIGGER tandem_removed AFTER DELETE ON tandem_entries REFERENCING OLD TABLE entries EXECUTE FUNCTION tandem_tally('-1');

-- It replaces the rows of each changed tally by their sum, or removes all.
CREATE FUNCTION tandem_sum() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	DELETE FROM tandem_tallies WHERE TG_OP = 'TRUNCATE';
	WITH parts AS (
		DELETE FROM tandem_tallies WHERE id = ANY (ARRAY (
			SELECT t.id FROM (SELECT DISTINCT batch, label, repeats FROM tandem_tallies WHERE NOT is_sum) c, LATERAL (
				SELECT id FROM tandem_tallies WHERE (batch, label, repeats) = (c.batch, c.label, c.repeats) FOR UPDATE SKIP LOCKED) t
		)) RETURNING *
	) INSERT INTO tandem_tallies SELECT batch, label, repeats, owner, actor, state, sum(runs), max(newest), min(since), max(ended), true
	FROM parts GROUP BY 1, 2, 3, 4, 5, 6 HAVING sum(runs) <> 0;
	RETURN NULL;
END $$;
CREATE TRIGGER tandem_emptied AFTER TRUNCATE ON tandem_entries EXECUTE FUNCTION tandem_sum();
-- Registrars of all releases set this column each time they tidy.
CREATE TRIGGER tandem_tidied BEFORE UPDATE OF expired ON tandem_meta EXECUTE FUNCTION tandem_sum();

INSERT INTO tandem_tallies
SELECT coalesce(batch, zero), coalesce(label, ''), coalesce(tandem_repeats(head), zero), coalesce(owner, ''), coalesce(actor, ''),
	coalesce(state, ''), count(*), max(id::text COLLATE "C"), min(requested), max(ended), true
FROM tandem_entries, CAST(repeat('0', 32) AS uuid) zero WHERE batch IS NOT NULL OR label IS NOT NULL GROUP BY 1, 2, 3, 4, 5, 6;
