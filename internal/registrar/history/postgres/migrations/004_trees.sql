ALTER TABLE tandem_entries ADD COLUMN ancestors text COLLATE "C"; -- Their ids, each followed by a space.

CREATE INDEX tandem_by_ancestor ON tandem_entries USING gin (string_to_array(rtrim(ancestors), ' ')) WHERE ancestors IS NOT NULL;
