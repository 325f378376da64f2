--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: model; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA model;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: checkpoint; Type: TABLE; Schema: model; Owner: -
--

CREATE TABLE model.checkpoint (
    id boolean DEFAULT true NOT NULL,
    next_position bigint DEFAULT 0 NOT NULL,
    caught_up boolean DEFAULT false NOT NULL,
    changes text DEFAULT ''::text NOT NULL,
    erasures text DEFAULT ''::text NOT NULL,
    setup_digest text NOT NULL,
    table_id oid,
    CONSTRAINT checkpoint_id_check CHECK (id)
);


--
-- Name: erased_keys; Type: TABLE; Schema: model; Owner: -
--

CREATE TABLE model.erased_keys (
    key_id text NOT NULL,
    failure text,
    has_data boolean DEFAULT false NOT NULL,
    is_retried boolean DEFAULT false NOT NULL
);


--
-- Name: events; Type: TABLE; Schema: model; Owner: -
--

CREATE TABLE model.events (
    "position" bigint NOT NULL,
    version bigint NOT NULL,
    epoch_us bigint NOT NULL,
    recorded_at timestamp with time zone NOT NULL,
    occurred_at_us bigint,
    schema_version bigint NOT NULL,
    event_id uuid NOT NULL,
    erased boolean NOT NULL,
    stream text NOT NULL,
    type text NOT NULL,
    tags text[] NOT NULL,
    data jsonb,
    data_bytes bytea,
    data_content_type text NOT NULL,
    metadata jsonb,
    metadata_bytes bytea,
    metadata_content_type text NOT NULL,
    causation_id text,
    correlation_id text,
    actor_id text,
    encryption_key text,
    key_id text,
    traceparent text,
    upcast_error text
);


--
-- Data for Name: checkpoint; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.checkpoint VALUES (true, 1228, true, 'CMwJEfpbac8TeXhnGgwIywkQpYDXlpOBmQMiEQjLCRClgNeWk4GZAx0ifOz-KgIIATDKCTizCUoUCfpbac8TeXhnECgY3vbYlpOBmQN5qVIXj3Gf__Q', 'Efpbac8TeXhnIhEIywkQpYDXlpOBmQMdInzs_ioCCAEwygk4swlKFAn6W2nPE3l4ZxAoGN722JaTgZkDealSF49xn__0', 'e129f27c-5103-5c5c-844b-cdf0a15e160d', 16397);


--
-- Data for Name: erased_keys; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.erased_keys VALUES ('c45a55f6de6ad2d8', NULL, false, false);


--
-- Data for Name: events; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.events VALUES (1204, 0, 1798840530208467, '2027-01-01 21:55:30.208467+00', NULL, 1, '180ea974-5db2-5c12-92e7-22304cf5207d', false, 'row-0', 'Paid', '{customer:6,region:eu}', '{"n": 1000, "text": "größe 🧺 1000", "total": 1250.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1000', 'user-1', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1205, 0, 1798840530208467, '2027-01-01 21:55:30.208467+00', 1699999998999000, 3, 'dfdaf229-bd77-583d-9f0d-77b729d951a9', false, 'row-1', 'Shipped', '{customer:0,region:us}', '{"n": 1001, "text": "größe 🧺 1001", "total": 1251.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1001', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1206, 1, 1798840530211142, '2027-01-01 21:55:30.211142+00', NULL, 1, 'a358578b-98b9-5657-a5ce-acf187a4b0f2', false, 'row-0', 'Placed', '{customer:1,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9', 'application/octet-stream', NULL, '\xea00ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1207, 1, 1798840530211142, '2027-01-01 21:55:30.211142+00', NULL, 1, '7c7832bd-2d6f-5e51-90f1-695312f3c2e9', false, 'row-1', 'Paid', '{customer:2,region:us}', '{"n": 1003, "text": "größe 🧺 1003", "total": 1253.75}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1208, 2, 1798840530212334, '2027-01-01 21:55:30.212334+00', NULL, 1, '57e2a278-864b-5898-8097-5dac2b0f4552', false, 'row-0', 'Shipped', '{customer:3,region:eu}', '{"n": 1004, "text": "größe 🧺 1004", "total": 1255.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1004', 'user-2', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1209, 2, 1798840530212334, '2027-01-01 21:55:30.212334+00', 1699999998995000, 3, 'f51b766d-bcd2-54e1-a0b4-ebb9ab5311b4', false, 'row-1', 'Placed', '{customer:4,region:us}', '{"n": 1005, "text": "größe 🧺 1005", "total": 1256.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1005', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1210, 3, 1798840530213207, '2027-01-01 21:55:30.213207+00', NULL, 1, '858e4fa6-a98f-59c4-a6f5-8c56f7c8b538', false, 'row-0', 'Paid', '{customer:5,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9eaebeced', 'application/octet-stream', NULL, '\xee00ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1211, 3, 1798840530213207, '2027-01-01 21:55:30.213207+00', NULL, 1, 'e451da4c-e067-5a0c-a2ec-c716dd09d33d', false, 'row-1', 'Shipped', '{customer:6,region:us}', '{"n": 1007, "text": "größe 🧺 1007", "total": 1258.75}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1212, 4, 1798840530214178, '2027-01-01 21:55:30.214178+00', NULL, 1, 'e22c7d61-3cbb-504e-8d83-f8a0155eb43c', false, 'row-0', 'Placed', '{customer:0,region:eu}', '{"n": 1008, "text": "größe 🧺 1008", "total": 1260.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1008', 'user-0', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1213, 4, 1798840530214178, '2027-01-01 21:55:30.214178+00', 1699999998991000, 3, 'f9e0c738-a09b-5072-aa07-55085eaf6a49', false, 'row-1', 'Paid', '{customer:1,region:us}', '{"n": 1009, "text": "größe 🧺 1009", "total": 1261.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1009', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1214, 5, 1798840530214940, '2027-01-01 21:55:30.21494+00', NULL, 1, 'a75172a9-bc1d-57aa-853e-1ffe9b0a4b2d', false, 'row-0', 'Shipped', '{customer:2,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9eaebecedeeeff0f1', 'application/octet-stream', NULL, '\xf200ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1215, 5, 1798840530214940, '2027-01-01 21:55:30.21494+00', NULL, 1, 'e1cc775b-f386-5810-8bcc-d6767e02eac3', false, 'row-1', 'Placed', '{}', NULL, NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1216, 6, 1798840530220837, '2027-01-01 21:55:30.220837+00', NULL, 1, '804f60be-f236-59a8-94f9-c15fc85f09d5', false, 'row-0', 'Paid', '{customer:4,region:eu}', '{"n": 1012, "text": "größe 🧺 1012", "total": 1265.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1012', 'user-1', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1217, 6, 1798840530220837, '2027-01-01 21:55:30.220837+00', 1699999998987000, 3, '943815fc-3d03-575e-8ce5-1eb1b9844614', false, 'row-1', 'Shipped', '{customer:5,region:us}', '{"n": 1013, "text": "größe 🧺 1013", "total": 1266.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1013', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1218, 7, 1798840530222510, '2027-01-01 21:55:30.22251+00', NULL, 1, '76615988-8226-5550-8e11-ddf74e67285a', false, 'row-0', 'Placed', '{customer:6,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9eaebecedeeeff0f1f2f3f4f5', 'application/octet-stream', NULL, '\xf600ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1219, 7, 1798840530222510, '2027-01-01 21:55:30.22251+00', NULL, 1, '6d91e4de-14c6-5de3-a01b-87c9845bc524', false, 'row-1', 'Paid', '{customer:0,region:us}', '{"n": 1015, "text": "größe 🧺 1015", "total": 1268.75}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1221, 0, 1798840530262931, '2027-01-01 21:55:30.262931+00', NULL, 1, '01a2d340-3551-7399-b515-656ecf37be9a', false, 'row-deleted-2', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1222, 0, 1798840530281214, '2027-01-01 21:55:30.281214+00', NULL, 1, '01a2d340-3567-73ff-9f94-73d4ec9392a4', false, 'row-deleted-3', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1224, 0, 1798840530317615, '2027-01-01 21:55:30.317615+00', NULL, 1, '01a2d340-358b-74fb-963f-8bac03c5b650', false, 'row-secret-2', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, 'row-secret-2', '157582506f1b7a7c', NULL, NULL);
INSERT INTO model.events VALUES (1225, 0, 1798840530337231, '2027-01-01 21:55:30.337231+00', NULL, 1, '01a2d340-359b-71aa-83f9-54fa0e0bdb30', false, 'row-secret-3', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, 'row-secret-3', '40ec985a1fe9cf44', NULL, NULL);
INSERT INTO model.events VALUES (1226, 0, 1798840530596996, '2027-01-01 21:55:30.596996+00', NULL, 1, '01a2d340-36a3-71a8-8343-e81e861f059a', false, 'row-kept', 'Noted', '{}', '1', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1223, 0, 1798840530300797, '2027-01-01 21:55:30.300797+00', NULL, 1, '01a2d340-357a-74a4-9ed3-9a81db630a4c', true, 'row-secret-1', 'Noted', '{}', NULL, NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, 'row-secret-1', 'c45a55f6de6ad2d8', NULL, NULL);


--
-- Name: checkpoint checkpoint_pkey; Type: CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.checkpoint
    ADD CONSTRAINT checkpoint_pkey PRIMARY KEY (id);


--
-- Name: erased_keys erased_keys_pkey; Type: CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.erased_keys
    ADD CONSTRAINT erased_keys_pkey PRIMARY KEY (key_id);


--
-- Name: events events_pkey; Type: CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.events
    ADD CONSTRAINT events_pkey PRIMARY KEY ("position");


--
-- Name: events events_stream_version_key; Type: CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.events
    ADD CONSTRAINT events_stream_version_key UNIQUE (stream, version);


--
-- Name: erased_keys_key_id_idx; Type: INDEX; Schema: model; Owner: -
--

CREATE INDEX erased_keys_key_id_idx ON model.erased_keys USING btree (key_id) WHERE (failure IS NOT NULL);


--
-- Name: events_key_id_idx; Type: INDEX; Schema: model; Owner: -
--

CREATE INDEX events_key_id_idx ON model.events USING btree (key_id) WHERE (key_id IS NOT NULL);


--
-- Name: checkpoint schema_is_complete; Type: FK CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.checkpoint
    ADD CONSTRAINT schema_is_complete FOREIGN KEY (id) REFERENCES model.checkpoint(id);


--
-- PostgreSQL database dump complete
--


