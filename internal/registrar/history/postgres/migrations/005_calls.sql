-- A failed call is a row of the kind note.
ALTER TABLE tandem_entries ADD COLUMN call_words text COLLATE "C"; -- By which it is found, separated by spaces.

CREATE INDEX tandem_calls ON tandem_entries (id) WHERE call_words IS NOT NULL;
CREATE INDEX tandem_by_call_word ON tandem_entries USING gin (string_to_array(call_words, ' ')) WHERE call_words IS NOT NULL;
