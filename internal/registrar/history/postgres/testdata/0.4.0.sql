-- pg_dump of a database that release 0.4.0 has written: two runs have ended, and three wait.
CREATE TABLE tandem_accounts (
    account text NOT NULL COLLATE pg_catalog."C",
    key_bytes bigint DEFAULT 0 NOT NULL,
    evicted timestamp with time zone
);
CREATE TABLE tandem_entries (
    id uuid NOT NULL,
    version bigint NOT NULL,
    follows bigint,
    changed timestamp with time zone DEFAULT now() NOT NULL,
    epoch integer DEFAULT 0 NOT NULL,
    pinned boolean DEFAULT false NOT NULL,
    keyed boolean DEFAULT false NOT NULL,
    offered boolean DEFAULT false NOT NULL,
    restored boolean DEFAULT false NOT NULL,
    kind text NOT NULL COLLATE pg_catalog."C",
    state text COLLATE pg_catalog."C",
    account text NOT NULL COLLATE pg_catalog."C",
    subaccount text COLLATE pg_catalog."C",
    label text COLLATE pg_catalog."C",
    batch uuid,
    node uuid,
    key bytea,
    run uuid,
    subjects text COLLATE pg_catalog."C",
    tails text[] COLLATE pg_catalog."C",
    owner text,
    actor text,
    endpoint text,
    node_name text,
    group_name text,
    priority bigint,
    requested timestamp with time zone,
    begun timestamp with time zone,
    ended timestamp with time zone,
    exit_status bigint,
    reason text,
    head bytea NOT NULL,
    body bytea
)
WITH (autovacuum_vacuum_scale_factor='0.05');
CREATE TABLE tandem_meta (
    version integer NOT NULL,
    realm text,
    origin text,
    epoch integer DEFAULT 0 NOT NULL,
    since timestamp with time zone DEFAULT now() NOT NULL,
    expired timestamp with time zone,
    evicted timestamp with time zone,
    evictions bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL,
    key_bytes bigint DEFAULT 0 NOT NULL,
    tidy_at timestamp with time zone DEFAULT now() NOT NULL,
    used boolean DEFAULT false NOT NULL,
    moved uuid[] DEFAULT '{}'::uuid[] NOT NULL,
    voters integer DEFAULT 0 NOT NULL,
    has_queue boolean DEFAULT false NOT NULL
);
CREATE VIEW tandem_runs AS
 SELECT tandem_entries.id,
    tandem_entries.state,
    tandem_entries.owner,
    tandem_entries.actor,
    tandem_entries.endpoint,
    tandem_entries.label,
    tandem_entries.batch,
    tandem_entries.group_name,
    tandem_entries.priority,
    tandem_entries.node,
    tandem_entries.node_name,
    tandem_entries.requested,
    tandem_entries.begun,
    tandem_entries.ended,
    tandem_entries.exit_status,
    tandem_entries.reason,
    (tandem_entries.pinned AND (tandem_entries.restored OR (tandem_entries.epoch < ( SELECT tandem_meta.epoch
           FROM tandem_meta)))) AS restored
   FROM tandem_entries
  WHERE (tandem_entries.kind = 'run'::text);
CREATE TABLE tandem_term (
    id uuid NOT NULL,
    registrar uuid,
    name text,
    pid integer,
    sees integer DEFAULT 0 NOT NULL,
    renewed timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL
);
INSERT INTO tandem_entries VALUES ('01a2c448-ce78-753b-8932-6a9cc9d9be0b', 1, NULL, '2026-12-30 00:10:35.51475+00', 0, true, false, false, false, 'note', 'kept', '', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '\xa101a11819a4015001a2c448ce78753b89326a9cc9d9be0b02020453a201617702826372756e6872756e3a6578656305fb41dacd12fee0c9a7', NULL);
INSERT INTO tandem_entries VALUES ('01a2c448-cf25-729e-81b9-41f071a538c8', 819, NULL, '2026-12-30 00:10:35.773654+00', 0, false, false, false, false, 'run', 'ok', 'root', NULL, 'done', '01a2c448-cf25-7016-a287-2550d58f1cbd', '01a2c448-ce47-732a-a5dc-41c1ba625032', NULL, NULL, NULL, NULL, 'root', 'w', 'run', 'n', NULL, 0, '2026-12-30 00:10:35.685163+00', '2026-12-30 00:10:35.764519+00', '2026-12-30 00:10:35.771966+00', 0, NULL, '\xa201a201a301af015001a2c448cf25729e81b941f071a538c802a3646e616d65617764757569645001a2c448ce717b4db89954d4741114d1646e6f6465a2646e616d65616e64757569645001a2c448ce47732aa5dc41c1ba625032036372756e0464726f6f7405a2646e616d65616e64757569645001a2c448ce47732aa5dc41c1ba62503206fb41dacd12feec051007626f6b08fb41dacd12fef167e80d64646f6e650e5001a2c448cf257016a2872550d58f1cbd0ffb41dacd12fef0ede51000116131120317f506010d58417b22756e617474656e646564223a393232333337323033363835343737353830372c226e6f5f696e707574223a747275652c2270726f6772616d223a747275657d020202f5', '\xa3014e7b2261726773223a5b2231225d7d03557b2265786974223a7b22737461747573223a307d7d0481820242310a');
INSERT INTO tandem_entries VALUES ('01a2c448-cf27-7102-af10-f7d6db57c738', 819, NULL, '2026-12-30 00:10:35.786631+00', 0, false, false, false, false, 'run', 'ok', 'root', NULL, 'done', '01a2c448-cf25-7016-a287-2550d58f1cbd', '01a2c448-ce47-732a-a5dc-41c1ba625032', NULL, NULL, NULL, NULL, 'root', 'w', 'run', 'n', NULL, 0, '2026-12-30 00:10:35.687062+00', '2026-12-30 00:10:35.78025+00', '2026-12-30 00:10:35.78052+00', 0, NULL, '\xa201a201a301af015001a2c448cf277102af10f7d6db57c73802a3646e616d65617764757569645001a2c448ce717b4db89954d4741114d1646e6f6465a2646e616d65616e64757569645001a2c448ce47732aa5dc41c1ba625032036372756e0464726f6f7405a2646e616d65616e64757569645001a2c448ce47732aa5dc41c1ba62503206fb41dacd12feec041507626f6b08fb41dacd12fef1f40e0d64646f6e650e5001a2c448cf257016a2872550d58f1cbd0ffb41dacd12fef1efa11000116132120317f506010d58417b22756e617474656e646564223a393232333337323033363835343737353830372c226e6f5f696e707574223a747275652c2270726f6772616d223a747275657d020202f5', '\xa3014e7b2261726773223a5b2232225d7d03557b2265786974223a7b22737461747573223a307d7d0481820242320a');
INSERT INTO tandem_entries VALUES ('01a2c448-d51f-7183-bffc-f77e33b21bc5', 19, NULL, '2026-12-30 00:10:37.226738+00', 0, true, false, false, false, 'run', 'queued', 'root', NULL, 'waits', '01a2c448-d51e-7f20-8493-c5cf7bad47ec', NULL, NULL, NULL, NULL, NULL, 'root', 'idle', 'run', NULL, NULL, 0, '2026-12-30 00:10:37.215094+00', NULL, NULL, NULL, NULL, '\xa201a301a201ab015001a2c448d51f7183bffcf77e33b21bc502a3646e616d656469646c6564757569645000000000000000000000000000000000646e6f6465a2646e616d656064757569645000000000000000000000000000000000036372756e0464726f6f7405a2646e616d65606475756964500000000000000000000000000000000006fb41dacd12ff4dc60d07667175657565640d6577616974730e5001a2c448d51e7f208493c5cf7bad47ec11613117f50d58417b22756e617474656e646564223a393232333337323033363835343737353830372c226e6f5f696e707574223a747275652c2270726f6772616d223a747275657d02021818a3015865a16453706563a668456e64706f696e746372756e6750726f6772616da16441726773814131674e6f496e707574f56a556e617474656e6465641b7fffffffffffffff654c6162656c6577616974736542617463685001a2c448d51e7f208493c5cf7bad47ec031865046872756e3a6578656302f5', '\xa1014e7b2261726773223a5b2231225d7d');
INSERT INTO tandem_entries VALUES ('01a2c448-d51f-7bc8-bc82-6f43e236edb2', 19, NULL, '2026-12-30 00:10:37.226738+00', 0, true, false, false, false, 'run', 'queued', 'root', NULL, 'waits', '01a2c448-d51e-7f20-8493-c5cf7bad47ec', NULL, NULL, NULL, NULL, NULL, 'root', 'idle', 'run', NULL, NULL, 0, '2026-12-30 00:10:37.215736+00', NULL, NULL, NULL, NULL, '\xa201a301a201ab015001a2c448d51f7bc8bc826f43e236edb202a3646e616d656469646c6564757569645000000000000000000000000000000000646e6f6465a2646e616d656064757569645000000000000000000000000000000000036372756e0464726f6f7405a2646e616d65606475756964500000000000000000000000000000000006fb41dacd12ff4dcf4207667175657565640d6577616974730e5001a2c448d51e7f208493c5cf7bad47ec11613217f50d58417b22756e617474656e646564223a393232333337323033363835343737353830372c226e6f5f696e707574223a747275652c2270726f6772616d223a747275657d02021818a3015865a16453706563a668456e64706f696e746372756e6750726f6772616da16441726773814132674e6f496e707574f56a556e617474656e6465641b7fffffffffffffff654c6162656c6577616974736542617463685001a2c448d51e7f208493c5cf7bad47ec031865046872756e3a6578656302f5', '\xa1014e7b2261726773223a5b2232225d7d');
INSERT INTO tandem_entries VALUES ('01a2c448-d51f-7dc6-b363-87eaa5f424ce', 19, NULL, '2026-12-30 00:10:37.226738+00', 0, true, false, false, false, 'run', 'queued', 'root', NULL, 'waits', '01a2c448-d51e-7f20-8493-c5cf7bad47ec', NULL, NULL, NULL, NULL, NULL, 'root', 'idle', 'run', NULL, NULL, 0, '2026-12-30 00:10:37.21586+00', NULL, NULL, NULL, NULL, '\xa201a301a201ab015001a2c448d51f7dc6b36387eaa5f424ce02a3646e616d656469646c6564757569645000000000000000000000000000000000646e6f6465a2646e616d656064757569645000000000000000000000000000000000036372756e0464726f6f7405a2646e616d65606475756964500000000000000000000000000000000006fb41dacd12ff4dd13507667175657565640d6577616974730e5001a2c448d51e7f208493c5cf7bad47ec11613317f50d58417b22756e617474656e646564223a393232333337323033363835343737353830372c226e6f5f696e707574223a747275652c2270726f6772616d223a747275657d02021818a3015865a16453706563a668456e64706f696e746372756e6750726f6772616da16441726773814133674e6f496e707574f56a556e617474656e6465641b7fffffffffffffff654c6162656c6577616974736542617463685001a2c448d51e7f208493c5cf7bad47ec031865046872756e3a6578656302f5', '\xa1014e7b2261726773223a5b2233225d7d');
INSERT INTO tandem_meta VALUES (1, 'default', '7724882771486287822/5/16416', 0, '2026-12-30 00:10:33.981288+00', NULL, NULL, 0, 0, 0, '2026-12-30 00:10:33.981288+00', true, '{}', 0, false);
INSERT INTO tandem_term VALUES ('01a2c448-caa1-7541-a261-892f1e124c38', '01a2c448-c7f9-7970-b6a8-8474a035dbf7', 'r1', 10341, 0, '2026-12-30 00:10:37.011838+00');
ALTER TABLE ONLY tandem_accounts
    ADD CONSTRAINT tandem_accounts_pkey PRIMARY KEY (account);
ALTER TABLE ONLY tandem_entries
    ADD CONSTRAINT tandem_entries_pkey PRIMARY KEY (id);
ALTER TABLE ONLY tandem_term
    ADD CONSTRAINT tandem_term_id_key UNIQUE (id);
CREATE INDEX tandem_bodies ON tandem_entries USING btree (account, changed) WHERE ((NOT pinned) AND (body IS NOT NULL));
CREATE INDEX tandem_by_account ON tandem_entries USING btree (account, id) WHERE (kind = 'run'::text);
CREATE INDEX tandem_by_age ON tandem_entries USING btree (account, changed) WHERE (NOT pinned);
CREATE INDEX tandem_by_batch ON tandem_entries USING btree (batch, id) WHERE (batch IS NOT NULL);
CREATE INDEX tandem_by_batch_tail ON tandem_entries USING btree ("right"((batch)::text, 6), batch) WHERE (batch IS NOT NULL);
CREATE INDEX tandem_by_key ON tandem_entries USING btree (key) WHERE (key IS NOT NULL);
CREATE INDEX tandem_by_label ON tandem_entries USING btree (label, id) WHERE (label IS NOT NULL);
CREATE INDEX tandem_by_node ON tandem_entries USING btree (kind, node, id) WHERE (pinned AND (node IS NOT NULL));
CREATE INDEX tandem_by_run ON tandem_entries USING btree (run) WHERE (run IS NOT NULL);
CREATE INDEX tandem_by_state ON tandem_entries USING btree (state, id) WHERE (state IS NOT NULL);
CREATE INDEX tandem_by_subaccount ON tandem_entries USING btree (subaccount, id) WHERE (subaccount IS NOT NULL);
CREATE INDEX tandem_by_subject ON tandem_entries USING gin (tails) WHERE (tails IS NOT NULL);
CREATE INDEX tandem_by_tail ON tandem_entries USING btree ("right"((id)::text, 6)) WHERE (requested IS NOT NULL);
CREATE INDEX tandem_offered ON tandem_entries USING btree (id) WHERE offered;
CREATE INDEX tandem_on_nodes ON tandem_entries USING btree (state, id) WHERE (pinned AND (node IS NOT NULL));
