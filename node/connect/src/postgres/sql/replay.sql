-- Fills the schema of a rebuild. These functions exist only while it runs.

-- The kinds of changes that were repeated after the refresh of the materialized views.
CREATE TABLE {work}.reckon_late (is_erasure boolean PRIMARY KEY);

-- The objects that the switch removes, and those that take their names.
CREATE FUNCTION {work}.reckon_replaced() RETURNS TABLE (classid oid, objid oid, successor oid) LANGUAGE sql AS $$
    WITH old AS (SELECT * FROM {schema}.reckon_objects('{schema}') WHERE parent IS NULL),
    new AS (SELECT * FROM {schema}.reckon_objects('{next}') WHERE parent IS NULL),
    named AS (
        SELECT old.classid, old.objid, new.objid AS successor FROM old LEFT JOIN new USING (name)
        WHERE new.objid IS NOT NULL OR name IN (SELECT unnest(setup_objects) FROM {schema}.reckon_state))
    SELECT old.classid, old.objid, successor FROM old LEFT JOIN named USING (classid, objid)
    WHERE named.objid IS NOT NULL
       OR old.classid = 'pg_class'::regclass AND pg_partition_root(old.objid)::oid IN (SELECT objid FROM named)
$$;

-- A subscriber knows a table by its id, so it would ignore the new one.
CREATE FUNCTION {work}.reckon_check_publications() RETURNS void LANGUAGE sql AS $$
    SELECT {schema}.reckon_refuse(
        'the publication %s has tables that would be replaced, and its replicas would miss all later changes and erasures; '
        'fill a second schema instead, or take the tables out of it, and copy them again after the rebuild',
        ARRAY(SELECT DISTINCT pubname::text FROM pg_publication_tables
              JOIN pg_namespace n ON nspname = schemaname JOIN pg_class c ON (relnamespace, relname) = (n.oid, tablename)
              WHERE (c.tableoid, c.oid) IN (SELECT classid, objid FROM {work}.reckon_replaced())))
$$;

-- The relations and functions outside the rebuild, at its begin.
CREATE UNLOGGED TABLE {work}.reckon_functions AS
SELECT oid AS id, format('%s.%I', pronamespace::regnamespace, proname) AS name, md5(prosrc) AS digest FROM pg_proc
WHERE pronamespace <> 'pg_catalog'::regnamespace;
CREATE TABLE {work}.reckon_relations (id oid PRIMARY KEY, name text, is_replaced boolean DEFAULT false);
INSERT INTO {work}.reckon_relations SELECT oid, format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class
WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND relnamespace::regnamespace::text NOT IN ('pg_catalog', '{next}', '{work}')
  AND relname NOT IN ('reckon_state', 'reckon_pending');

-- The locks of the transaction show what the user's SQL has touched. A write elsewhere would happen a second time.
CREATE FUNCTION {work}.reckon_check_isolation(modes text[]) RETURNS void LANGUAGE sql AS $$
    SELECT {schema}.reckon_refuse(
        'the setup or its triggers use %s outside the rebuild; create in the setup what it changes, and name it without a schema',
        ARRAY(SELECT DISTINCT name FROM pg_locks JOIN {work}.reckon_relations ON id = relation
              WHERE pid = pg_backend_pid() AND (mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
                 OR is_replaced AND mode = ANY(modes)
                 OR is_replaced AND mode IN ('AccessShareLock', 'RowShareLock') AND name !~ '\.(events|checkpoint|erased_keys)$')))
$$;

-- The old schema is visible only for its extensions: `DROP TABLE IF EXISTS` must not find the old table.
CREATE FUNCTION {work}.reckon_enter() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    SET LOCAL search_path TO DEFAULT;
    PERFORM set_config('search_path', concat_ws(',', '{next}',
        (SELECT '{schema}' FROM pg_extension WHERE extnamespace = '{schema}'::regnamespace LIMIT 1),
        nullif(current_setting('search_path'), '')), true);
END $$;

-- Checks the setup that has just run, and begins to record changes.
CREATE FUNCTION {work}.reckon_start(new_digest text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    SET CONSTRAINTS ALL IMMEDIATE;
    PERFORM {work}.reckon_check_publications();
    UPDATE {work}.reckon_relations SET is_replaced = true WHERE id IN (SELECT objid FROM {work}.reckon_replaced());
    PERFORM {work}.reckon_check_isolation('{ShareLock,ShareRowExclusiveLock,ShareUpdateExclusiveLock}');
    PERFORM {schema}.reckon_refuse('the setup changes the function %s outside the rebuild; name it without a schema', ARRAY(
        SELECT name FROM {work}.reckon_functions LEFT JOIN pg_proc ON oid = id
        WHERE md5(prosrc) IS DISTINCT FROM digest AND name !~ '^(pg_temp|reckon_next|reckon_work)_'));
    PERFORM {schema}.reckon_refuse('the extension %s cannot be moved; add SCHEMA public to its statement',
        ARRAY(SELECT extname::text FROM pg_extension WHERE extnamespace = '{next}'::regnamespace));
    CREATE OR REPLACE TRIGGER reckon_note_removal AFTER DELETE ON {schema}.events
        REFERENCING OLD TABLE AS changed EXECUTE FUNCTION {schema}.reckon_note_change();
    CREATE OR REPLACE TRIGGER reckon_note_erasure AFTER UPDATE ON {schema}.events
        REFERENCING NEW TABLE AS changed EXECUTE FUNCTION {schema}.reckon_note_change();
    CREATE OR REPLACE TRIGGER reckon_note_key AFTER INSERT ON {schema}.erased_keys
        REFERENCING NEW TABLE AS changed EXECUTE FUNCTION {schema}.reckon_note_change();
    DELETE FROM {schema}.reckon_pending;
    UPDATE {schema}.reckon_state SET rebuild_digest = new_digest, rebuild_source = '{schema}.events'::regclass,
        rebuild_readers = NULL, rebuild_failure = NULL, switched_at = NULL;
    -- A rehearsal names the obstacles of the switch before the replay. The switch itself checks them again.
    BEGIN
        PERFORM {work}.reckon_exchange();
        -- A code that ends in 000 would catch its whole class, and with it the refusals.
        RAISE SQLSTATE 'RK101';
    EXCEPTION WHEN SQLSTATE 'RK101' OR lock_not_available THEN NULL;
    END;
END $$;

-- As `jsonb.rs`, for the rows of version 0.2.4, which has stored such JSON only as bytes.
CREATE FUNCTION {work}.reckon_repair(bytes bytea, content_type text) RETURNS jsonb STRICT LANGUAGE plpgsql AS $$
DECLARE
    original text;
BEGIN
    IF content_type !~* '^\s*(application/json|text/json|[^;]*\+json)\s*(;|$)' THEN
        RETURN NULL;
    END IF;
    original := replace(ltrim(convert_from(bytes, 'UTF8'), chr(65279)), '\\', '\u005c');
    RETURN nullif(regexp_replace(original,
        '\\u0000|\\ud[89ab]\w\w(?!\\ud[c-f])|(?<!\\ud[89ab]\w\w)\\ud[c-f]\w\w', '\\ufffd', 'gi'), original)::jsonb;
EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
    RETURN NULL;
END $$;

-- Repeats up to `size` recorded changes, and after the last one about `size` inserts. Returns whether that was all.
CREATE FUNCTION {work}.reckon_replay(size int) RETURNS boolean LANGUAGE plpgsql AS $$
#variable_conflict use_variable
DECLARE
    -- Read before the changes, so that each removal and erasure precedes the later inserts.
    newest bigint := (SELECT max(position) FROM {schema}.events);
    copied bigint := (SELECT coalesce(max(position), -1) FROM {next}.events);
    changes int := 0;
    change record;
    last record;
    bound bigint;
    is_whole boolean;
BEGIN
    PERFORM {work}.reckon_enter();
    FOR change IN SELECT * FROM {schema}.reckon_pending ORDER BY turn LIMIT size LOOP
        IF change.is_removal THEN
            PERFORM {schema}.reckon_delete('{next}.events', change.positions);
        ELSE
            EXECUTE 'UPDATE {next}.events SET {clear} WHERE position = ANY($1) AND NOT erased' USING change.positions;
        END IF;
        EXECUTE 'SELECT count(*) = 0 FROM {next}.events WHERE position = ANY($1) AND ($2 OR {is_readable})'
            INTO is_whole USING change.positions, change.is_removal;
        PERFORM {schema}.reckon_refuse('a trigger or rule skips %s', '{a removal or erasure}') WHERE NOT is_whole;
        DELETE FROM {schema}.reckon_pending WHERE turn = change.turn;
        INSERT INTO {work}.reckon_late VALUES (NOT change.is_removal) ON CONFLICT DO NOTHING;
        changes := changes + 1;
    END LOOP;
    IF changes > 0 THEN
        SET CONSTRAINTS ALL IMMEDIATE;
        SET CONSTRAINTS ALL DEFERRED;
        PERFORM {schema}.reckon_refuse_hidden(used, written) FROM {schema}.reckon_used();
    END IF;
    IF changes < size THEN
        -- The events of an append have one time, and stay in one transaction.
        SELECT position, epoch_us INTO last FROM {schema}.events WHERE position > copied ORDER BY position OFFSET size - 1 LIMIT 1;
        bound := least(newest, (SELECT position - 1 FROM {schema}.events
            WHERE position > last.position AND epoch_us <> last.epoch_us ORDER BY position LIMIT 1));
        -- Unlike this insert, the `COPY` of the writer ignores rules.
        PERFORM {schema}.reckon_refuse('the rule %s does not apply to the inserts of the sink; use a trigger',
            ARRAY(SELECT rulename::text FROM pg_rewrite WHERE ev_class = '{next}.events'::regclass AND ev_type = '3'));
        WITH source AS (
            SELECT {replayed_columns} FROM {schema}.events e, LATERAL (
                SELECT e.erased OR (SELECT true FROM {schema}.erased_keys k WHERE k.key_id = e.key_id) IS TRUE AS is_gone OFFSET 0
            ) AS reckon WHERE position > copied AND position <= bound ORDER BY position
        ), inserted AS (INSERT INTO {next}.events ({columns}) TABLE source RETURNING 1)
        SELECT (SELECT count(*) FROM inserted) = count(*), max(position) INTO is_whole, copied FROM source;
    END IF;
    SET CONSTRAINTS ALL IMMEDIATE;
    SET CONSTRAINTS ALL DEFERRED;
    PERFORM {schema}.reckon_refuse('a trigger skips or deletes %s', '{an inserted row}')
    WHERE changes < size AND (NOT is_whole OR copied > (SELECT coalesce(max(position), -1) FROM {next}.events));
    PERFORM {work}.reckon_check_isolation('{}');
    RETURN changes < size AND bound IS NOT DISTINCT FROM newest;
END $$;

-- Compares both tables, and prepares the new ones for queries.
CREATE FUNCTION {work}.reckon_complete() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    relation record;
BEGIN
    PERFORM {work}.reckon_enter();
    DELETE FROM {work}.reckon_late;
    FOR relation IN
        SELECT oid::regclass AS name, relkind FROM pg_class
        WHERE relnamespace = '{next}'::regnamespace AND relkind IN ('r', 'p', 'm') ORDER BY oid
    LOOP
        IF relation.relkind = 'm' THEN
            EXECUTE format('REFRESH MATERIALIZED VIEW %s', relation.name);
        END IF;
        EXECUTE format('ANALYZE %s', relation.name);
    END LOOP;
    PERFORM {schema}.reckon_refuse('the new table events differs from the old one at position %s; triggers must not change its rows', ARRAY(
        SELECT position::text FROM {schema}.events old FULL JOIN {next}.events new USING (position)
        WHERE position <= (SELECT max(position) FROM {next}.events)
          AND ((old.stream, old.version, old.key_id) IS DISTINCT FROM (new.stream, new.version, new.key_id)
               OR old.erased AND (NOT new.erased OR new.data IS NOT NULL OR new.data_bytes IS NOT NULL))
        EXCEPT SELECT unnest(positions)::text FROM {schema}.reckon_pending LIMIT 1));
END $$;

-- The open transactions of applications. With a snapshot from before the end of the replay, they would miss rows.
CREATE FUNCTION {work}.reckon_readers() RETURNS TABLE (id text, pid int) LANGUAGE sql AS $$
    SELECT virtualxid, pid FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE virtualxid = virtualtransaction AND datname = current_database() AND usesysid IS NOT NULL
      AND backend_xmin IS NOT NULL AND application_name NOT LIKE 'reckon-connect%'
$$;
