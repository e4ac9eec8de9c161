ALTER TABLE tandem_entries ADD COLUMN sort_id uuid; -- It orders a run whose id does not tell when it was queued.

-- Its indexes are in indexes.go, because building them here would lock the table for five passes over all rows.

CREATE OR REPLACE FUNCTION tandem_tally() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE zero uuid = '00000000-0000-0000-0000-000000000000';
BEGIN
	INSERT INTO tandem_tallies
	SELECT coalesce(batch, zero), coalesce(label, ''), coalesce(tandem_repeats(head), zero), coalesce(owner, ''), coalesce(actor, ''),
		coalesce(state, ''), count(*) * TG_ARGV[0]::int, max(coalesce(sort_id, id)::text COLLATE "C"), min(requested), max(ended)
	FROM entries WHERE batch IS NOT NULL OR label IS NOT NULL GROUP BY 1, 2, 3, 4, 5, 6;
	RETURN NULL;
END $$;
