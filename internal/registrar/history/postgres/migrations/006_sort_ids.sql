-- Release 0.5 leaves this column as it is, and can go on using the tables.
ALTER TABLE tandem_entries ADD COLUMN sort_id uuid; -- It orders a run whose id does not tell when it was queued.

-- Other runs are in none of these indexes. See sortRanges in find.go.
CREATE INDEX tandem_sorted_by_state ON tandem_entries (state, coalesce(sort_id, id))
	WHERE state IS NOT NULL AND (sort_id IS NOT NULL OR id >= '04000000000000000000000000000000');
CREATE INDEX tandem_sorted_by_account ON tandem_entries (account, coalesce(sort_id, id))
	WHERE kind = 'run' AND (sort_id IS NOT NULL OR id >= '04000000000000000000000000000000');
CREATE INDEX tandem_sorted_by_subaccount ON tandem_entries (subaccount, coalesce(sort_id, id))
	WHERE subaccount IS NOT NULL AND (sort_id IS NOT NULL OR id >= '04000000000000000000000000000000');
CREATE INDEX tandem_sorted_by_label ON tandem_entries (label, coalesce(sort_id, id))
	WHERE label IS NOT NULL AND (sort_id IS NOT NULL OR id >= '04000000000000000000000000000000');
CREATE INDEX tandem_sorted_by_batch ON tandem_entries (batch, coalesce(sort_id, id))
	WHERE batch IS NOT NULL AND (sort_id IS NOT NULL OR id >= '04000000000000000000000000000000');

CREATE OR REPLACE FUNCTION tandem_tally() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE zero uuid = '00000000-0000-0000-0000-000000000000';
BEGIN
	INSERT INTO tandem_tallies
	SELECT coalesce(batch, zero), coalesce(label, ''), coalesce(tandem_repeats(head), zero), coalesce(owner, ''), coalesce(actor, ''),
		coalesce(state, ''), count(*) * TG_ARGV[0]::int, max(coalesce(sort_id, id)::text COLLATE "C"), min(requested), max(ended)
	FROM entries WHERE batch IS NOT NULL OR label IS NOT NULL GROUP BY 1, 2, 3, 4, 5, 6;
	RETURN NULL;
END $$;
