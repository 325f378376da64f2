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


--
-- Name: reckon_analyze(regclass); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_analyze(target regclass) RETURNS void
    LANGUAGE plpgsql
    AS $_$
DECLARE
    relations oid[];
    sampled text[];
    disabled text[];
    command text;
    needs_placeholder boolean;
    stale record;
BEGIN
    IF (SELECT relkind = 'm' FROM pg_class WHERE oid = target) THEN
        EXECUTE format('ANALYZE %s', target);
        RETURN;
    ELSIF NOT "model".reckon_may_analyze(target) THEN
        PERFORM "model".reckon_refuse('the sink may not analyze %s; run ANALYZE as its owner, or give the table to the role of the sink',
            ARRAY(SELECT name FROM "model".reckon_copies() WHERE id = target AND is_outdated));
        RETURN;
    END IF;
    -- A running `ANALYZE` may have sampled the erased rows.
    EXECUTE format('LOCK ONLY %s IN SHARE UPDATE EXCLUSIVE MODE', target);
    relations := target::oid || ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = target);
    sampled := ARRAY(
        SELECT c.oid || ' ' || attname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
        JOIN pg_stats ON (schemaname, tablename) = (nspname, relname)
        WHERE c.oid = ANY(relations));
    IF sampled = '{}' AND NOT row_security_active(target) THEN
        RETURN;
    END IF;
    -- A target of 0 keeps the values that were sampled before it was set.
    disabled := ARRAY(
        SELECT format('ALTER TABLE %s ALTER %I', attrelid::regclass, attname) FROM pg_attribute
        WHERE attstattarget = 0 AND attnum > 0 AND attrelid || ' ' || attname = ANY(sampled)
        UNION ALL
        SELECT format('ALTER STATISTICS %s.%I', stxnamespace::regnamespace, stxname) FROM pg_statistic_ext
        WHERE stxrelid = target AND stxstattarget = 0);
    FOREACH command IN ARRAY disabled LOOP
        EXECUTE command || ' SET STATISTICS 1';
    END LOOP;
    EXECUTE format('ANALYZE %s', target);
    -- The placeholder can wait for readers, so a table gets it only if values may be left.
    -- An empty partitioned table loses its own values by the placeholder of a partition.
    relations := relations || ARRAY(SELECT oid FROM pg_partition_ancestors(target) JOIN pg_class ON oid = relid WHERE reltuples = 0);
    SELECT reltuples = 0 AND relkind = 'r' AND (EXISTS (
        SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_stats ON (schemaname, tablename) = (nspname, relname)
        WHERE c.oid = ANY(relations) AND num_nonnulls(most_common_vals, histogram_bounds, most_common_elems) > 0
    ) OR NOT relispartition AND (row_security_active(target) OR EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid = target)))
    INTO needs_placeholder FROM pg_class WHERE oid = target;
    IF needs_placeholder THEN
        BEGIN
            PERFORM "model".reckon_analyze_empty(target);
        EXCEPTION WHEN integrity_constraint_violation OR data_exception OR insufficient_privilege THEN
            -- A change of the type drops the statistics of a column, but fails if a view reads it.
            EXECUTE (
                SELECT format('ALTER TABLE %s ', target) || string_agg(format('ALTER %I TYPE %s %s', attname,
                    format_type(atttypid, atttypmod), 'COLLATE ' || nullif(attcollation, 0)::regcollation), ', ')
                FROM pg_attribute WHERE attrelid = target AND attnum > 0 AND NOT attisdropped);
        END;
    END IF;
    FOREACH command IN ARRAY disabled LOOP
        EXECUTE command || ' SET STATISTICS 0';
    END LOOP;
    -- A partial index without a sampled row keeps its values too. The planner does not use them, so the new one gets none.
    FOR stale IN
        SELECT relnamespace::regnamespace AS namespace, relname, pg_get_indexdef(c.oid) AS definition,
               string_agg(format('ALTER %s SET STATISTICS 0', attnum), ', ') AS targets
        FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_attribute ON attrelid = c.oid
        WHERE indrelid = target AND indpred IS NOT NULL AND reltuples = 0 AND c.oid || ' ' || attname = ANY(sampled)
        GROUP BY c.oid
    LOOP
        EXECUTE format('ALTER INDEX %1$s.%2$I RENAME TO reckon_analyzed; %3$s; ALTER INDEX %1$s.%2$I %4$s; DROP INDEX %1$s.reckon_analyzed',
            stale.namespace, stale.relname, stale.definition, stale.targets);
    END LOOP;
END $_$;


--
-- Name: reckon_analyze_empty(regclass); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_analyze_empty(target regclass) RETURNS void
    LANGUAGE plpgsql
    AS $_$
DECLARE
    enabling text := "model".reckon_suspend(target);
    family oid[] := target::oid || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(target));
    member regclass;
    is_alone boolean;
    placeholder tid;
    key record;
BEGIN
    -- The check of a deferred foreign key skips a row that is deleted by then.
    FOR key IN
        SELECT conrelid::regclass AS owner, conname FROM pg_constraint
        WHERE conrelid = ANY(family) AND contype = 'f' AND conparentid = 0 AND NOT condeferrable
    LOOP
        EXECUTE format('ALTER TABLE %s ALTER CONSTRAINT %I DEFERRABLE', key.owner, key.conname);
        enabling := enabling || format('ALTER TABLE %s ALTER CONSTRAINT %I NOT DEFERRABLE;', key.owner, key.conname);
    END LOOP;
    FOR key IN SELECT oid, conname FROM pg_constraint WHERE conrelid = target AND contype = 'c' AND coninhcount = 0 LOOP
        enabling := enabling || format('ALTER TABLE %s ADD CONSTRAINT %I %s;', target, key.conname, pg_get_constraintdef(key.oid));
        EXECUTE format('ALTER TABLE %s DROP CONSTRAINT %I', target, key.conname);
    END LOOP;
    SET CONSTRAINTS ALL DEFERRED;
    EXECUTE "model".reckon_analyze_placeholder(target, family) INTO STRICT placeholder;
    FOR member IN SELECT DISTINCT unnest(family) LOOP
        EXECUTE format('SELECT NOT EXISTS (SELECT FROM %s OFFSET 1)', member) INTO is_alone;
        IF is_alone OR member = target THEN
            EXECUTE format('ANALYZE %s', member);
        END IF;
    END LOOP;
    EXECUTE format('DELETE FROM ONLY %s WHERE ctid = $1', target) USING placeholder;
    SET CONSTRAINTS ALL IMMEDIATE;
    EXECUTE enabling;
END $_$;


--
-- Name: reckon_analyze_placeholder(regclass, oid[]); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_analyze_placeholder(target regclass, family oid[]) RETURNS text
    LANGUAGE sql
    AS $_$
    WITH conditions AS (
        SELECT concat_ws(' AND ', 'true', pg_get_partition_constraintdef(target),
            string_agg(format('(%s) IS NOT FALSE', pg_get_expr(conbin, conrelid)), ' AND ')) AS condition
        FROM pg_constraint WHERE conrelid = target AND contype = 'c'
          AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = target AND attnum = ANY(conkey) AND attgenerated <> '')
    ), columns AS (
        SELECT quote_ident(attname) AS name, format_type(atttypid, atttypmod) AS type, nullif(attcollation, 0) AS collation_id, CASE
            WHEN NOT attnotnull AND NOT typnotnull THEN NULL::text || sampled
            WHEN sampled <> '{}' THEN sampled
            ELSE ARRAY[CASE
                WHEN typcategory = 'A' THEN '{}'
                WHEN typcategory = 'D' THEN 'now'
                WHEN typcategory = 'E' THEN (SELECT min(enumlabel::text) FROM pg_enum WHERE enumtypid = t.oid)
                WHEN typcategory = 'I' THEN '::'
                WHEN typcategory = 'R' THEN CASE typtype WHEN 'm' THEN '{}' ELSE 'empty' END
                WHEN typname = 'tsvector' THEN ''
                WHEN typname = 'uuid' THEN gen_random_uuid()::text
                ELSE '0' END] END AS candidates
        FROM conditions, pg_attribute a JOIN pg_type t ON t.oid = atttypid, LATERAL (SELECT ARRAY(
            SELECT unnest(most_common_vals::text::text[] || histogram_bounds::text::text[])
            FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
            JOIN pg_stats s ON (schemaname, tablename, s.attname) = (nspname, relname, a.attname)
            WHERE c.oid = ANY(family) AND (typtype = 'd' AND pg_partition_root(target) IS NOT NULL
               OR quote_ident(a.attname) IN (SELECT (regexp_matches(condition, '(?:"[^"]*")+|\w+', 'g'))[1]))) AS sampled) AS earlier
        WHERE attrelid = target AND attnum > 0 AND attgenerated = '')
    SELECT format('INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %2$s FROM %s WHERE %s LIMIT 1 RETURNING ctid',
        target, string_agg(name, ', '),
        string_agg(format('(SELECT unnest(%L::text[])::%s %s) AS %s (%4$s)', candidates, type, 'COLLATE ' || collation_id::regcollation, name), ', '),
        (TABLE conditions))
    FROM columns
$_$;


--
-- Name: reckon_copies(); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_copies() RETURNS TABLE(id oid, name text, is_view boolean, is_outdated boolean, keeps_samples boolean)
    LANGUAGE plpgsql STABLE ROWS 10
    SET jit TO 'off'
    AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY WITH newer AS (SELECT * FROM "model".reckon_versions_to_note())
    SELECT c.oid, name, relkind = 'm', is_erased AND "model".reckon_is_unrefreshed("model".reckon_versions(c.oid), versions),
        is_erased AND reltuples = 0 AND EXISTS (
            SELECT FROM pg_stats WHERE schemaname = (parse_ident(name))[1]::name AND tablename = relname
              AND num_nonnulls(most_common_vals, histogram_bounds, most_common_elems) > 0)
    FROM (TABLE newer UNION ALL SELECT * FROM "model".reckon_changed WHERE name NOT IN (SELECT name FROM newer)) AS changed
    JOIN pg_class c ON c.oid = "model".reckon_named(name);
END $$;


--
-- Name: reckon_delete(regclass, bigint[]); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_delete(events regclass, positions bigint[]) RETURNS void
    LANGUAGE plpgsql
    AS $_$
DECLARE
    scans text[] := ARRAY[current_setting('enable_seqscan'), current_setting('enable_bitmapscan')];
BEGIN
    IF positions <> '{}' THEN
        SET LOCAL enable_seqscan = off;
        SET LOCAL enable_bitmapscan = off;
        EXECUTE format($delete$DELETE FROM %s WHERE position = ANY((
            SELECT $1 FROM set_config('enable_seqscan', $2[1], true) a, set_config('enable_bitmapscan', $2[2], true) b
        )::bigint[])$delete$, events) USING positions, scans;
    END IF;
END $_$;


--
-- Name: reckon_hidden(oid[], oid[], boolean); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_hidden(used oid[], written oid[], with_inserts boolean) RETURNS text[]
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN ARRAY(
        WITH actors (id) AS (
            -- 8 is the bit of `DELETE`, and 16 that of `UPDATE`.
            SELECT CASE WHEN prosecdef THEN proowner ELSE quote_ident(current_user)::regrole::oid END
            FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
            WHERE tgrelid = ANY(written) AND NOT tgisinternal AND NOT tgname ^@ 'reckon_' AND (with_inserts OR tgtype & (8 | 16) <> 0)
            UNION SELECT relowner FROM pg_class WHERE oid = ANY(written) AND relhasrules)
        SELECT DISTINCT "model".reckon_name(t.oid) FROM pg_class t, actors JOIN pg_roles r ON r.oid = actors.id,
        LATERAL (VALUES ('r', has_any_column_privilege(r.oid, t.oid, 'SELECT')),
                        ('w', t.oid = ANY(written) AND has_any_column_privilege(r.oid, t.oid, 'UPDATE')),
                        ('d', t.oid = ANY(written) AND has_table_privilege(r.oid, t.oid, 'DELETE'))) AS c (command, is_possible)
        WHERE t.oid = ANY(used) AND relrowsecurity AND is_possible AND NOT rolsuper AND NOT rolbypassrls
          AND (relforcerowsecurity OR NOT pg_has_role(r.oid, relowner, 'USAGE'))
          AND NOT "model".reckon_is_only_referenced(t.oid, array_remove(written, t.oid))
          -- A statement on a partitioned table ignores the policies of the partitions.
          AND NOT (relispartition AND pg_partition_root(t.oid)::oid = ANY(CASE WHEN t.oid = ANY(written) THEN written ELSE used END))
          AND (SELECT bool_or(polpermissive AND is_open) AND bool_and(polpermissive OR is_open)
               FROM pg_policy, LATERAL (SELECT pg_get_expr(polqual, polrelid) = 'true' AS is_open) AS condition
               WHERE polrelid = t.oid AND polcmd::text IN ('*', command)
                 AND EXISTS (SELECT FROM unnest(polroles) AS holder WHERE holder = 0 OR pg_has_role(r.oid, holder, 'USAGE'))) IS NOT TRUE
        ORDER BY 1);
END $$;


--
-- Name: reckon_is_only_referenced(oid, oid[]); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_is_only_referenced(relation oid, written oid[]) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT EXISTS (SELECT FROM pg_constraint WHERE contype = 'f'
                     AND (conrelid = relation AND confrelid = ANY(written) OR confrelid = relation AND conrelid = ANY(written)))
      AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = relation
                        AND classid IN ('pg_rewrite'::regclass, 'pg_proc'::regclass))
      AND NOT EXISTS (SELECT FROM pg_proc, pg_class c, regexp_split_to_table(lower(prosrc), '\W+') AS word
                      WHERE c.oid = relation AND pronamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
                        AND NOT proname ^@ 'reckon_' AND (word = lower(relname) OR relname ~ '\W'))
$$;


--
-- Name: reckon_is_unrefreshed(text[], text[]); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_is_unrefreshed(versions text[], earlier text[]) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT (versions[1] = ANY(earlier) OR versions[2] = ANY(earlier) AND versions[3] <> ALL(earlier)) IS TRUE
$$;


--
-- Name: reckon_may_analyze(oid); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_may_analyze(relation oid) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
    SELECT pg_has_role(relowner, 'USAGE') OR has_table_privilege(oid, 'SELECT') AND CASE
        WHEN pg_has_role('pg_database_owner', 'USAGE') AND has_table_privilege(oid, 'UPDATE, DELETE') THEN true
        WHEN current_setting('server_version_num')::int >= 170000 THEN has_table_privilege(oid, 'MAINTAIN')
        ELSE false END
    FROM pg_class WHERE oid = relation
$$;


--
-- Name: reckon_name(oid); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_name(relation oid) RETURNS text
    LANGUAGE sql STABLE
    AS $$
    SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class WHERE oid = relation
$$;


--
-- Name: reckon_name_new(oid); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_name_new(relation oid) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT 'reckon_new."' || relation || '"'
$$;


--
-- Name: reckon_named(text); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_named(name text) RETURNS oid
    LANGUAGE sql STABLE
    AS $$
    SELECT oid FROM pg_class
    WHERE relname = (parse_ident(name))[2]::name AND relnamespace = to_regnamespace(quote_ident((parse_ident(name))[1]))
$$;


--
-- Name: reckon_note_change(); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_note_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
    noted bigint[];
BEGIN
    IF (SELECT rebuild_digest IS NULL FROM "model".reckon_state) THEN
        RETURN NULL;
    ELSIF TG_TABLE_NAME = 'erased_keys' THEN
        noted := ARRAY(SELECT position FROM "model".events WHERE key_id = ANY(ARRAY(SELECT key_id FROM changed)));
    ELSE
        noted := ARRAY(SELECT position FROM changed WHERE erased OR TG_OP = 'DELETE');
    END IF;
    INSERT INTO "model".reckon_pending (is_removal, positions) SELECT TG_OP = 'DELETE', noted WHERE noted <> '{}';
    RETURN NULL;
END $$;


--
-- Name: reckon_note_load(); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_note_load() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    UPDATE "model".reckon_state SET is_loaded_twice = true WHERE EXISTS (TABLE "model".checkpoint);
    RETURN CASE WHEN NOT FOUND THEN NEW END;
END $$;


--
-- Name: reckon_note_refreshes(); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_note_refreshes() RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    -- Their creation has ended, so the next statement sees those that exist.
    created text[] := ARRAY(
        SELECT name FROM "model".reckon_changed WHERE versions = '{created}' AND NOT EXISTS (
            SELECT FROM pg_locks WHERE name = "model".reckon_name_new(relation) AND NOT EXISTS (SELECT FROM pg_class WHERE oid = relation)));
BEGIN
    INSERT INTO "model".reckon_changed SELECT * FROM "model".reckon_versions_to_note()
    ON CONFLICT (name) DO UPDATE SET versions = excluded.versions, is_erased = excluded.is_erased;
    DELETE FROM "model".reckon_changed WHERE name = ANY(created);
END $$;


--
-- Name: reckon_objects(regnamespace); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_objects(namespace regnamespace) RETURNS TABLE(classid oid, objid oid, parent oid, in_partition boolean, created_by xid, name text)
    LANGUAGE sql
    SET jit TO 'off'
    AS $$
    WITH whole AS (
        SELECT d.classid, d.objid, d.xmin FROM pg_depend d
        WHERE refclassid = 'pg_namespace'::regclass AND refobjid = namespace AND deptype = 'n'
          AND d.classid <> 'pg_extension'::regclass
          AND NOT EXISTS (SELECT FROM pg_depend e WHERE (e.classid, e.objid, e.deptype) = (d.classid, d.objid, 'e'))
    ), tables AS (
        SELECT c.oid, objid AS root, relispartition, relkind, relrowsecurity, relreplident, reloptions FROM whole JOIN pg_class c
          ON objid = CASE WHEN relispartition THEN pg_partition_root(c.oid)::oid ELSE c.oid END
        WHERE classid = 'pg_class'::regclass
    ), listed (classid, objid, objsubid, holder, created_by, prefix) AS (
        SELECT classid, objid, 0, NULL::oid, xmin, '' FROM whole
        UNION
        SELECT classid, objid, 0, t.oid, d.xmin, '' FROM tables t JOIN pg_depend d ON refobjid = t.oid
        WHERE refclassid = 'pg_class'::regclass AND deptype = 'a'
          AND NOT EXISTS (SELECT FROM pg_class WHERE (tableoid, oid) = (classid, objid) AND relkind NOT IN ('i', 'I'))
          AND NOT EXISTS (SELECT FROM pg_constraint WHERE (tableoid, oid) = (classid, objid)
                            AND (contype = 'n' OR conparentid <> 0 OR relispartition AND coninhcount > 0))
          AND NOT EXISTS (SELECT FROM pg_depend p WHERE (p.classid, p.objid, p.deptype) = (d.classid, d.objid, 'P'))
          AND NOT (relispartition AND classid = 'pg_attrdef'::regclass AND EXISTS (
              SELECT FROM pg_attrdef own, pg_attrdef inherited WHERE own.oid = objid AND inherited.adrelid = root
                AND pg_get_expr(own.adbin, own.adrelid) = pg_get_expr(inherited.adbin, inherited.adrelid)))
        UNION
        SELECT 'pg_class'::regclass::oid, t.oid, attnum, t.oid, a.xmin, prefix FROM tables t JOIN pg_attribute a ON attrelid = t.oid,
            unnest(ARRAY['', CASE WHEN attnotnull THEN 'NOT NULL of ' ELSE '' END]) AS prefix
        WHERE relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped AND NOT (relispartition AND (prefix = '' OR (
            SELECT r.attnotnull FROM pg_attribute r WHERE r.attrelid = root AND r.attname = a.attname)))
        UNION
        SELECT 'pg_class'::regclass::oid, oid, 0, oid, i.xmin, 'partition ' FROM tables JOIN pg_inherits i ON inhrelid = oid
        WHERE relispartition
        UNION
        SELECT 'pg_class'::regclass::oid, oid, 0, oid, NULL, 'row security of ' FROM tables WHERE relrowsecurity
        UNION
        SELECT 'pg_class'::regclass::oid, oid, 0, oid, NULL, 'replica identity of ' FROM tables WHERE relreplident IN ('f', 'i')
        UNION
        SELECT 'pg_class'::regclass::oid, oid, 0, oid, NULL, setting || ' of ' FROM tables, unnest(reloptions) AS setting
    )
    SELECT classid, objid, root, relispartition, created_by, prefix || type || ' ' || unqualified
    FROM listed LEFT JOIN tables ON oid = holder, pg_identify_object(classid, objid, objsubid),
         regexp_replace(identity, '(?<![\w."])"?(model|reckon_next_090b87b840f250f5)"?\.', '', 'g') AS unqualified
    WHERE unqualified !~ ('\m(wait_for_append\(|reckon_(state|pending|changed|objects|run_setup|delete|suspend|analyze|note'
        '|refuse|name|used|hidden|may_analyze|version|copies|verify))')
$$;


--
-- Name: reckon_reads_old_data(); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_reads_old_data() RETURNS boolean
    LANGUAGE sql STABLE
    AS $_$
    WITH actions (definition, body, is_sql, runs_before) AS (
        -- 16 is the bit of `UPDATE`, and 2 that of `BEFORE`.
        SELECT pg_get_triggerdef(t.oid), prosrc, lanname = 'plpgsql', tgtype & 2 <> 0
        FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid JOIN pg_language l ON l.oid = prolang
        WHERE tgrelid = to_regclass('"model".events') AND NOT tgisinternal AND NOT tgname ^@ 'reckon_' AND tgtype & 16 <> 0
        UNION ALL
        SELECT '', regexp_replace(pg_get_ruledef(oid), '^.*?\mON UPDATE TO \S*?events', ''), true, true
        FROM pg_rewrite WHERE ev_class = to_regclass('"model".events') AND ev_type = '2'
    ), harmless (pattern) AS (
        SELECT format('\mreturn\s+old\s*;|\mold\s*\.\s*"?(%s)\M', string_agg(attname, '|')) FROM pg_attribute
        WHERE attrelid = to_regclass('"model".events') AND attname ~ '^\w+$' AND attname NOT IN ('data', 'data_bytes')
          AND attgenerated = ''
    ), ways_to_table (word) AS (
        SELECT lower(name) FROM (
            SELECT relname, relnamespace FROM pg_class WHERE relkind = 'v' UNION ALL SELECT proname, pronamespace FROM pg_proc
        ) AS objects (name, namespace)
        WHERE namespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
        UNION VALUES ('events'), ('execute'))
    SELECT EXISTS (
        SELECT FROM actions, harmless, regexp_replace(body, '^([^''"/]*)--.*$', '\1', 'gn') AS code
        WHERE NOT is_sql OR regexp_replace(definition || ' ' || code, pattern, '', 'gi') ~* '\mold\M'
          OR runs_before AND regexp_split_to_array(lower(code), '\W+') && ARRAY(TABLE ways_to_table))
$_$;


--
-- Name: reckon_refuse(text, text[]); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_refuse(message text, names text[]) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF names <> '{}' THEN
        RAISE SQLSTATE 'RK100' USING MESSAGE = format(message, array_to_string(names, ', '));
    END IF;
END $$;


--
-- Name: reckon_refuse_hidden(oid[], oid[]); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_refuse_hidden(used oid[], written oid[]) RETURNS void
    LANGUAGE sql
    AS $$
    SELECT "model".reckon_refuse('row security of %s can hide rows from the triggers; add a policy USING (true) for their role',
        "model".reckon_hidden(used, written, false))
$$;


--
-- Name: reckon_run_setup(text, regnamespace); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_run_setup(setup text, namespace regnamespace) RETURNS void
    LANGUAGE plpgsql
    AS $_$
DECLARE
    -- A database has an extension only once, so it belongs where the setups of other schemas find it too.
    -- A setup that names its schema may expect it there.
    home text := coalesce((
        SELECT quote_ident(candidate) FROM unnest(current_schemas(false)) AS candidate
        WHERE candidate NOT IN ('model', 'reckon_next_090b87b840f250f5') AND has_schema_privilege(candidate, 'CREATE')
          AND setup !~* '(\mmodel"?\.|search_path[^;]*\mmodel\M)' LIMIT 1), '"model"');
    refused text;
BEGIN
    setup := regexp_replace(setup, '\m(CREATE\s+EXTENSION)(?=\s)(?!\s+IF\s)', '\1 IF NOT EXISTS', 'gi');
    EXECUTE regexp_replace(setup, '\m(CREATE\s+EXTENSION\s+IF\s+NOT\s+EXISTS\s+[\w"-]+)(\s+CASCADE)?(?=\s*(;|$))',
                           '\1 SCHEMA ' || home || ' CASCADE', 'gi');
    SELECT attname INTO refused FROM pg_attribute
    WHERE attrelid = (namespace || '.events')::regclass AND attname IN ('data', 'data_bytes') AND attnotnull;
    IF FOUND THEN
        RAISE 'the column events.% is NOT NULL, must allow null for erasures', refused;
    END IF;
END $_$;


--
-- Name: reckon_suspend(regclass); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_suspend(target regclass) RETURNS text
    LANGUAGE plpgsql
    AS $$
DECLARE
    part record;
    enabling text := '';
BEGIN
    FOR part IN
        SELECT format('TRIGGER %I', tgname) AS name, tgenabled AS mode FROM pg_trigger WHERE tgrelid = target AND NOT tgisinternal
        UNION ALL SELECT format('RULE %I', rulename), ev_enabled FROM pg_rewrite WHERE ev_class = target
    LOOP
        CONTINUE WHEN part.mode = 'D';
        EXECUTE format('ALTER TABLE %s DISABLE %s', target, part.name);
        enabling := enabling || format('ALTER TABLE %s ENABLE %s %s;',
            target, CASE part.mode WHEN 'A' THEN 'ALWAYS' WHEN 'R' THEN 'REPLICA' END, part.name);
    END LOOP;
    RETURN enabling;
END $$;


--
-- Name: reckon_used(); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_used(OUT used oid[], OUT written oid[]) RETURNS record
    LANGUAGE plpgsql
    AS $_$
BEGIN
    SELECT array_agg(DISTINCT c.oid), array_agg(DISTINCT c.oid) FILTER (WHERE mode NOT IN ('AccessShareLock', 'RowShareLock'))
    INTO used, written FROM pg_locks JOIN pg_class c ON c.oid = relation
    WHERE pid = pg_backend_pid() AND mode <> 'ShareUpdateExclusiveLock' AND relkind IN ('r', 'p', 'm') AND relpersistence <> 't'
      AND relnamespace <> 'pg_catalog'::regnamespace
      AND NOT (relnamespace = '"model"'::regnamespace AND relname ~ '^(checkpoint|erased_keys|reckon_.*)$');
END $_$;


--
-- Name: reckon_used_by(oid[]); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_used_by(relations oid[]) RETURNS SETOF oid
    LANGUAGE sql STABLE ROWS 10
    AS $$
    WITH RECURSIVE functions AS MATERIALIZED (
        -- Lower ids belong to built-in objects.
        SELECT oid, prosrc FROM pg_proc WHERE oid >= 16384 AND prorettype <> 'trigger'::regtype AND NOT proname ^@ 'reckon_'
    ), reached (id) AS (
        SELECT unnest(relations)
        UNION
        SELECT reader FROM reached, LATERAL (
            SELECT coalesce(ev_class, objid) FROM pg_depend
            LEFT JOIN pg_rewrite w ON classid = 'pg_rewrite'::regclass AND w.oid = objid
            WHERE refclassid IN ('pg_class'::regclass, 'pg_proc'::regclass) AND refobjid = id
              AND (ev_type = '1' OR classid = 'pg_proc'::regclass)
            UNION ALL
            SELECT functions.oid FROM functions, (
                SELECT relname, relnamespace FROM pg_class WHERE oid = id
                UNION ALL SELECT proname, pronamespace FROM pg_proc WHERE oid = id) AS object (name, namespace)
            JOIN pg_namespace n ON n.oid = namespace
            WHERE strpos(lower(prosrc), lower(name)) > 0
              AND regexp_split_to_array(lower(replace(prosrc, '"', '')), '[^\w.]+') && ARRAY[lower(name::text), lower(nspname || '.' || name)]
        ) AS readers (reader))
    TABLE reached
$$;


--
-- Name: reckon_verify(boolean, boolean); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_verify(is_erasure boolean, has_keys boolean) RETURNS void
    LANGUAGE plpgsql
    SET jit TO 'off'
    AS $$
DECLARE
    has_counts boolean := current_setting('track_counts');
    tables record;
BEGIN
    IF NOT is_erasure AND has_counts AND pg_stat_get_xact_tuples_deleted('"model".events'::regclass) = 0 THEN
        RETURN;
    END IF;
    PERFORM "model".reckon_refuse('the trigger %s is disabled, so derived rows would stay; enable or drop it', ARRAY(
        SELECT tgname::text FROM pg_trigger WHERE tgrelid = '"model".events'::regclass AND NOT tgisinternal
          AND NOT tgname ^@ 'reckon_' AND tgenabled = 'D' AND tgtype & CASE WHEN is_erasure THEN 16 ELSE 8 END <> 0));
    tables := "model".reckon_used();
    PERFORM "model".reckon_refuse_hidden(tables.used, tables.written);
    IF NOT has_keys THEN
        RETURN;
    END IF;
    PERFORM "model".reckon_note_refreshes();
    -- A view that is being created has read the old rows, but only its lock shows it yet.
    WITH locks AS (SELECT * FROM pg_locks WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()))
    INSERT INTO "model".reckon_changed SELECT DISTINCT "model".reckon_name_new(relation), '{created}'::text[], is_erasure FROM locks
    WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock' AND NOT EXISTS (SELECT FROM pg_class WHERE oid = relation)
      AND pid IN (SELECT pid FROM locks WHERE relation = ANY(tables.written) AND pid <> pg_backend_pid())
    ON CONFLICT DO NOTHING;
    WITH reached (id) AS (
        SELECT "model".reckon_used_by(ARRAY(
            SELECT unnest(id || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(id))) FROM unnest(tables.written) AS id))
    ), changed AS (
        SELECT "model".reckon_name(id) AS name, CASE
            -- A trigger has refreshed it, but possibly before a view that it reads.
            WHEN relkind = 'm' AND id = ANY(tables.written) THEN '{refreshed}'
            -- A running refresh still reads the old rows.
            WHEN relkind = 'm' THEN "model".reckon_versions(id) || c.xmax::text
            WHEN "model".reckon_may_analyze(id) THEN '{}'
            WHEN has_counts AND pg_stat_get_xact_tuples_updated(id) + pg_stat_get_xact_tuples_deleted(id) = 0 THEN '{}'
            ELSE coalesce("model".reckon_versions(id), '{}') END AS versions
        FROM reached JOIN pg_class c ON c.oid = id WHERE relkind <> 'v')
    INSERT INTO "model".reckon_changed AS known SELECT name, versions, is_erasure FROM changed
    -- A conflict would lock the row, and an erasure would wait for a slow writer.
    WHERE NOT EXISTS (SELECT FROM "model".reckon_changed k WHERE k.name = changed.name AND k.versions @> changed.versions
                        AND (k.is_erased OR NOT is_erasure OR changed.versions = '{}'))
    ON CONFLICT (name) DO UPDATE SET versions = excluded.versions,
        is_erased = is_erasure OR known.is_erased AND "model".reckon_is_unrefreshed(excluded.versions, known.versions);
END $$;


--
-- Name: reckon_versions(oid); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_versions(relation oid) RETURNS text[]
    LANGUAGE sql STABLE
    AS $$
    SELECT CASE WHEN relkind = 'm' THEN CASE WHEN relispopulated THEN ARRAY[
                    xmin::text,
                    concat('rows ', coalesce(nullif(reltoastrelid, 0), relfilenode), ' ', pg_stat_get_tuples_deleted(oid)),
                    concat_ws(' ', 'other', relfilenode, relowner, relacl, reloptions)] END
                WHEN reltuples >= 0 THEN ARRAY[concat(extract(epoch FROM
                    greatest(pg_stat_get_last_analyze_time(oid), pg_stat_get_last_autoanalyze_time(oid))))] END
    FROM pg_class WHERE oid = relation
$$;


--
-- Name: reckon_versions_to_note(); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.reckon_versions_to_note() RETURNS TABLE(name text, versions text[], is_erased boolean)
    LANGUAGE plpgsql STABLE ROWS 10
    SET jit TO 'off'
    AS $$
#variable_conflict use_column
BEGIN
    IF NOT EXISTS (SELECT FROM "model".reckon_changed WHERE versions <> '{}') THEN
        RETURN;
    END IF;
    RETURN QUERY WITH views AS (
        SELECT c.oid AS id, "model".reckon_name(c.oid) AS name, versions, is_erased, current_versions,
            "model".reckon_is_unrefreshed(current_versions, versions) OR versions = '{created}'
                OR NOT relispopulated AND c.xmax::text = ANY(versions) AS is_unrefreshed,
            ARRAY[-age(c.xmin), c.cmin::text::bigint] AS refreshed_at, c.xmax::text AS refresher,
            relispopulated OR c.xmax <> 0 AS has_rows
        FROM (SELECT DISTINCT reader FROM "model".reckon_changed, "model".reckon_used_by(ARRAY[
                  CASE versions WHEN '{created}' THEN (parse_ident(name))[2]::oid ELSE "model".reckon_named(name) END]) AS reader
              WHERE versions <> '{}') AS readers
        JOIN pg_class c ON c.oid = reader AND relkind = 'm'
        CROSS JOIN "model".reckon_versions(c.oid) AS current_versions
        LEFT JOIN LATERAL (
            SELECT * FROM "model".reckon_changed WHERE name IN ("model".reckon_name_new(c.oid), "model".reckon_name(c.oid))
            ORDER BY versions <> '{created}' LIMIT 1) AS known ON true
    ), stale AS (
        SELECT copy.id, bool_or(source.is_erased) AS is_erased,
            -- A refresh that runs before the commit of that of its source still reads the old rows.
            bool_or(source.is_unrefreshed AND copy.refresher <> source.refresher) AS is_too_early
        FROM views source, "model".reckon_used_by(ARRAY[source.id]) AS reader_id
        JOIN views reader ON reader.id = reader_id, "model".reckon_used_by(ARRAY[reader.id]) AS copy_id
        JOIN views copy ON copy.id = copy_id AND copy.has_rows
        WHERE source.versions <> '{}' AND (source.is_unrefreshed AND source.has_rows OR reader.refreshed_at < source.refreshed_at)
        GROUP BY copy.id)
    SELECT name, CASE WHEN stale.id IS NULL THEN '{}' ELSE current_versions || refresher END, coalesce(stale.is_erased, views.is_erased)
    FROM views LEFT JOIN stale USING (id)
    WHERE CASE WHEN stale.id IS NULL THEN versions <> '{}'
               ELSE versions IS NULL OR NOT versions @> current_versions OR stale.is_erased <> views.is_erased
                 OR is_too_early AND refresher <> ALL(versions) END;
END $$;


--
-- Name: wait_for_append(bigint, bigint, interval); Type: FUNCTION; Schema: model; Owner: -
--

CREATE FUNCTION model.wait_for_append(last_position bigint, epoch_us bigint, timeout interval DEFAULT '00:00:05'::interval) RETURNS void
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '0'
    AS $$
#variable_conflict use_variable
DECLARE
    started timestamptz := clock_timestamp();
    seen record;
BEGIN
    IF (last_position >= 0 AND epoch_us >= 0 AND timeout >= '0') IS NOT TRUE THEN
        RAISE invalid_parameter_value USING MESSAGE = format(
            'last_position is %L, epoch_us is %L and timeout is %L; each must be at least 0', last_position, epoch_us, timeout);
    END IF;
    LOOP
        BEGIN
            PERFORM set_config('lock_timeout',
                least(greatest(1, 1000 * extract(epoch FROM started + timeout - clock_timestamp())), 2e9)::int::text, true);
            SELECT c.next_position, s.epoch_us AS newest_us, s.followed_since_us,
                   (SELECT e.epoch_us FROM "model".events e WHERE position <= last_position ORDER BY position DESC LIMIT 1) AS before_us,
                   (SELECT e.epoch_us FROM "model".events e WHERE position >= last_position ORDER BY position LIMIT 1) AS after_us
            INTO seen FROM "model".checkpoint c, "model".reckon_state s LIMIT 1;
            -- The rollback releases the locks, which would keep a rebuild from switching.
            RAISE SQLSTATE 'RK000';
        EXCEPTION
            WHEN SQLSTATE 'RK000' THEN NULL;
            WHEN lock_not_available THEN EXIT;
        END;
        IF seen.before_us > epoch_us OR seen.after_us < epoch_us THEN
            RAISE 'HistoryChanged: the table has another history than the append at position % with epoch_us %',
                last_position, epoch_us USING ERRCODE = 'RK002';
        ELSIF seen.next_position > last_position THEN
            IF epoch_us IN (seen.before_us, seen.newest_us) OR epoch_us BETWEEN seen.followed_since_us AND seen.newest_us THEN
                RETURN;
            ELSIF epoch_us < seen.followed_since_us THEN
                RAISE 'the append at position % cannot be verified: the table has no row of it, and it precedes the first fill or a restore of the store',
                    last_position USING ERRCODE = 'RK003';
            END IF;
        END IF;
        IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
            RAISE invalid_transaction_state USING MESSAGE = format(
                'the isolation level is %s, must be read committed to see new rows', current_setting('transaction_isolation'));
        END IF;
        EXIT WHEN clock_timestamp() >= started + timeout;
        PERFORM pg_sleep_for(least((clock_timestamp() - started) / 10, '50 ms'));
    END LOOP;
    RAISE 'the table lacks the append at position % after %', last_position, timeout
        USING ERRCODE = 'RK001', HINT = 'See `reckon subscription health`.';
END $$;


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
-- Name: reckon_changed; Type: TABLE; Schema: model; Owner: -
--

CREATE TABLE model.reckon_changed (
    name text NOT NULL,
    versions text[] NOT NULL,
    is_erased boolean NOT NULL
);


--
-- Name: reckon_pending; Type: TABLE; Schema: model; Owner: -
--

CREATE TABLE model.reckon_pending (
    turn bigint NOT NULL,
    is_removal boolean NOT NULL,
    positions bigint[] NOT NULL
);


--
-- Name: reckon_pending_turn_seq; Type: SEQUENCE; Schema: model; Owner: -
--

ALTER TABLE model.reckon_pending ALTER COLUMN turn ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME model.reckon_pending_turn_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: reckon_state; Type: TABLE; Schema: model; Owner: -
--

CREATE TABLE model.reckon_state (
    id boolean DEFAULT true NOT NULL,
    epoch_us bigint DEFAULT 0 NOT NULL,
    followed_since_us bigint,
    last_command_us bigint,
    is_loaded_twice boolean DEFAULT false NOT NULL,
    keeps_removed boolean DEFAULT false NOT NULL,
    analyzed text DEFAULT ''::text NOT NULL,
    setup_objects text[],
    abandoned_tables text[] DEFAULT '{}'::text[] NOT NULL,
    rebuild_digest text,
    rebuild_source oid,
    rebuild_readers text[],
    rebuild_failure text,
    switched_at timestamp with time zone,
    CONSTRAINT reckon_state_id_check CHECK (id)
);


--
-- Data for Name: checkpoint; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.checkpoint VALUES (true, 1229, true, 'CM0JEVdbKS0x3puOGgwIzAkQoe6_1dGUmQMiEQjMCRCh7r_V0ZSZAx1O1exLKgIIATDLCTi0CUoUCVdbKS0x3puOECgY2r7C1dGUmQNZB1X8my4GZbV5qVIXj3Gf__Q', 'EVdbKS0x3puOIhEIzAkQoe6_1dGUmQMdTtXsSyoCCAEwywk4tAlKFAlXWyktMd6bjhAoGNq-wtXRlJkDWQdV_JsuBmW1ealSF49xn__0', 'e129f27c-5103-5c5c-844b-cdf0a15e160d', 16452);


--
-- Data for Name: erased_keys; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.erased_keys VALUES ('1ab486789e286f51', NULL, false, false);


--
-- Data for Name: events; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.events VALUES (1205, 0, 1799510139910734, '2027-01-09 15:55:39.910734+00', NULL, 1, '180ea974-5db2-5c12-92e7-22304cf5207d', false, 'row-0', 'Paid', '{customer:6,region:eu}', '{"n": 1000, "text": "größe 🧺 1000", "total": 1250.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1000', 'user-1', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1206, 0, 1799510139910734, '2027-01-09 15:55:39.910734+00', 1699999998999000, 3, 'dfdaf229-bd77-583d-9f0d-77b729d951a9', false, 'row-1', 'Shipped', '{customer:0,region:us}', '{"n": 1001, "text": "größe 🧺 1001", "total": 1251.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1001', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1207, 1, 1799510139919030, '2027-01-09 15:55:39.91903+00', NULL, 1, 'a358578b-98b9-5657-a5ce-acf187a4b0f2', false, 'row-0', 'Placed', '{customer:1,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9', 'application/octet-stream', NULL, '\xea00ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1208, 1, 1799510139919030, '2027-01-09 15:55:39.91903+00', NULL, 1, '7c7832bd-2d6f-5e51-90f1-695312f3c2e9', false, 'row-1', 'Paid', '{customer:2,region:us}', '{"n": 1003, "text": "größe 🧺 1003", "total": 1253.75}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1209, 2, 1799510139927095, '2027-01-09 15:55:39.927095+00', NULL, 1, '57e2a278-864b-5898-8097-5dac2b0f4552', false, 'row-0', 'Shipped', '{customer:3,region:eu}', '{"n": 1004, "text": "größe 🧺 1004", "total": 1255.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1004', 'user-2', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1210, 2, 1799510139927095, '2027-01-09 15:55:39.927095+00', 1699999998995000, 3, 'f51b766d-bcd2-54e1-a0b4-ebb9ab5311b4', false, 'row-1', 'Placed', '{customer:4,region:us}', '{"n": 1005, "text": "größe 🧺 1005", "total": 1256.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1005', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1211, 3, 1799510139932452, '2027-01-09 15:55:39.932452+00', NULL, 1, '858e4fa6-a98f-59c4-a6f5-8c56f7c8b538', false, 'row-0', 'Paid', '{customer:5,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9eaebeced', 'application/octet-stream', NULL, '\xee00ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1212, 3, 1799510139932452, '2027-01-09 15:55:39.932452+00', NULL, 1, 'e451da4c-e067-5a0c-a2ec-c716dd09d33d', false, 'row-1', 'Shipped', '{customer:6,region:us}', '{"n": 1007, "text": "größe 🧺 1007", "total": 1258.75}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1213, 4, 1799510139937662, '2027-01-09 15:55:39.937662+00', NULL, 1, 'e22c7d61-3cbb-504e-8d83-f8a0155eb43c', false, 'row-0', 'Placed', '{customer:0,region:eu}', '{"n": 1008, "text": "größe 🧺 1008", "total": 1260.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1008', 'user-0', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1214, 4, 1799510139937662, '2027-01-09 15:55:39.937662+00', 1699999998991000, 3, 'f9e0c738-a09b-5072-aa07-55085eaf6a49', false, 'row-1', 'Paid', '{customer:1,region:us}', '{"n": 1009, "text": "größe 🧺 1009", "total": 1261.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1009', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1215, 5, 1799510139944207, '2027-01-09 15:55:39.944207+00', NULL, 1, 'a75172a9-bc1d-57aa-853e-1ffe9b0a4b2d', false, 'row-0', 'Shipped', '{customer:2,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9eaebecedeeeff0f1', 'application/octet-stream', NULL, '\xf200ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1216, 5, 1799510139944207, '2027-01-09 15:55:39.944207+00', NULL, 1, 'e1cc775b-f386-5810-8bcc-d6767e02eac3', false, 'row-1', 'Placed', '{}', NULL, NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1217, 6, 1799510139950310, '2027-01-09 15:55:39.95031+00', NULL, 1, '804f60be-f236-59a8-94f9-c15fc85f09d5', false, 'row-0', 'Paid', '{customer:4,region:eu}', '{"n": 1012, "text": "größe 🧺 1012", "total": 1265.0}', NULL, 'application/json', '{"source": "web"}', NULL, 'application/json', NULL, 'order-1012', 'user-1', NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1218, 6, 1799510139950310, '2027-01-09 15:55:39.95031+00', 1699999998987000, 3, '943815fc-3d03-575e-8ce5-1eb1b9844614', false, 'row-1', 'Shipped', '{customer:5,region:us}', '{"n": 1013, "text": "größe 🧺 1013", "total": 1266.25}', NULL, 'application/json', NULL, NULL, 'application/json', 'cause-1013', NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1219, 7, 1799510139954612, '2027-01-09 15:55:39.954612+00', NULL, 1, '76615988-8226-5550-8e11-ddf74e67285a', false, 'row-0', 'Placed', '{customer:6,region:eu}', NULL, '\x000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f606162636465666768696a6b6c6d6e6f707172737475767778797a7b7c7d7e7f808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9fa0a1a2a3a4a5a6a7a8a9aaabacadaeafb0b1b2b3b4b5b6b7b8b9babbbcbdbebfc0c1c2c3c4c5c6c7c8c9cacbcccdcecfd0d1d2d3d4d5d6d7d8d9dadbdcdddedfe0e1e2e3e4e5e6e7e8e9eaebecedeeeff0f1f2f3f4f5', 'application/octet-stream', NULL, '\xf600ff', 'application/x-bytes', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1220, 7, 1799510139954612, '2027-01-09 15:55:39.954612+00', NULL, 1, '6d91e4de-14c6-5de3-a01b-87c9845bc524', false, 'row-1', 'Paid', '{customer:0,region:us}', '{"n": 1015, "text": "größe 🧺 1015", "total": 1268.75}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1222, 0, 1799510140007738, '2027-01-09 15:55:40.007738+00', NULL, 1, '01a2fb29-a465-7659-8ffb-799dbb325e1c', false, 'row-deleted-2', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1223, 0, 1799510140042172, '2027-01-09 15:55:40.042172+00', NULL, 1, '01a2fb29-a47d-72c4-8e41-b48580b78350', false, 'row-deleted-3', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO model.events VALUES (1225, 0, 1799510140118190, '2027-01-09 15:55:40.11819+00', NULL, 1, '01a2fb29-a4c9-76a9-a354-d008520cd145', false, 'row-secret-2', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, 'row-secret-2', 'd6f2c89a3beba48f', NULL, NULL);
INSERT INTO model.events VALUES (1226, 0, 1799510140147411, '2027-01-09 15:55:40.147411+00', NULL, 1, '01a2fb29-a4ee-7277-afb0-4144ba957ca6', false, 'row-secret-3', 'Noted', '{}', '{"n": 1}', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, 'row-secret-3', '092d2575ce2ee8c3', NULL, NULL);
INSERT INTO model.events VALUES (1224, 0, 1799510140082133, '2027-01-09 15:55:40.082133+00', NULL, 1, '01a2fb29-a4a4-757e-81f6-b6fccd8f1eaf', true, 'row-secret-1', 'Noted', '{}', NULL, NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, 'row-secret-1', '1ab486789e286f51', NULL, NULL);
INSERT INTO model.events VALUES (1227, 0, 1799510140361158, '2027-01-09 15:55:40.361158+00', NULL, 1, '01a2fb29-a5c7-7707-a9bd-1b948a4b4e85', false, 'row-kept', 'Noted', '{}', '1', NULL, 'application/json', NULL, NULL, 'application/json', NULL, NULL, NULL, NULL, NULL, NULL, NULL);


--
-- Data for Name: reckon_changed; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.reckon_changed VALUES ('model.events', '{}', true);


--
-- Data for Name: reckon_pending; Type: TABLE DATA; Schema: model; Owner: -
--



--
-- Data for Name: reckon_state; Type: TABLE DATA; Schema: model; Owner: -
--

INSERT INTO model.reckon_state VALUES (true, 1799510140385057, 1799510140277105, 1799510140147411, false, false, 'EVdbKS0x3puOIhEIzAkQoe6_1dGUmQMdTtXsSyoCCAEwywk4tAlKFAlXWyktMd6bjhAoGNq-wtXRlJkDWQdV_JsuBmW1ealSF49xn__0 16452 0', '{"default value for erased_keys.has_data","table column events.upcast_error","table constraint erased_keys_pkey on erased_keys","table column events.key_id","NOT NULL of table column events.recorded_at","NOT NULL of table column events.schema_version","table column events.recorded_at","NOT NULL of table column events.\"position\"","table constraint checkpoint_id_check on checkpoint","NOT NULL of table column events.erased","table column events.metadata_bytes","table constraint events_pkey on events","NOT NULL of table column events.event_id","table column erased_keys.has_data","NOT NULL of table column checkpoint.next_position","table column erased_keys.is_retried","index events_key_id_idx","table column erased_keys.key_id","table constraint events_stream_version_key on events","table erased_keys","NOT NULL of table column events.data_content_type","table column events.actor_id","NOT NULL of table column erased_keys.key_id","table column events.data_bytes","table column events.occurred_at_us","table column events.\"position\"","table column events.correlation_id","NOT NULL of table column checkpoint.erasures","table events","table column erased_keys.failure","NOT NULL of table column events.tags","default value for checkpoint.next_position","table column events.type","table column events.schema_version","table column events.metadata_content_type","table constraint checkpoint_pkey on checkpoint","table column events.traceparent","NOT NULL of table column events.epoch_us","NOT NULL of table column erased_keys.is_retried","table column events.data_content_type","NOT NULL of table column erased_keys.has_data","table column events.causation_id","default value for checkpoint.erasures","table checkpoint","table column checkpoint.changes","NOT NULL of table column checkpoint.setup_digest","table column checkpoint.caught_up","NOT NULL of table column events.stream","table column events.epoch_us","table column checkpoint.next_position","table column events.metadata","table column events.data","NOT NULL of table column checkpoint.id","table column checkpoint.id","table column checkpoint.erasures","NOT NULL of table column checkpoint.changes","NOT NULL of table column events.version","table column events.encryption_key","table column events.version","table column events.tags","default value for checkpoint.caught_up","table column events.event_id","NOT NULL of table column checkpoint.caught_up","default value for erased_keys.is_retried","table column checkpoint.table_id","default value for checkpoint.id","default value for checkpoint.changes","table column checkpoint.setup_digest","index erased_keys_key_id_idx","table constraint schema_is_complete on checkpoint","table column events.erased","table column events.stream","NOT NULL of table column events.type","NOT NULL of table column events.metadata_content_type"}', '{}', NULL, NULL, NULL, NULL, NULL);


--
-- Name: reckon_pending_turn_seq; Type: SEQUENCE SET; Schema: model; Owner: -
--

SELECT pg_catalog.setval('model.reckon_pending_turn_seq', 1, false);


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
-- Name: reckon_changed reckon_changed_pkey; Type: CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.reckon_changed
    ADD CONSTRAINT reckon_changed_pkey PRIMARY KEY (name);


--
-- Name: reckon_pending reckon_pending_pkey; Type: CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.reckon_pending
    ADD CONSTRAINT reckon_pending_pkey PRIMARY KEY (turn);


--
-- Name: reckon_state reckon_state_pkey; Type: CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.reckon_state
    ADD CONSTRAINT reckon_state_pkey PRIMARY KEY (id);


--
-- Name: erased_keys_key_id_idx; Type: INDEX; Schema: model; Owner: -
--

CREATE INDEX erased_keys_key_id_idx ON model.erased_keys USING btree (key_id) WHERE (failure IS NOT NULL);


--
-- Name: events_key_id_idx; Type: INDEX; Schema: model; Owner: -
--

CREATE INDEX events_key_id_idx ON model.events USING btree (key_id) WHERE (key_id IS NOT NULL);


--
-- Name: checkpoint reckon_note_load; Type: TRIGGER; Schema: model; Owner: -
--

CREATE TRIGGER reckon_note_load BEFORE INSERT ON model.checkpoint FOR EACH ROW EXECUTE FUNCTION model.reckon_note_load();


--
-- Name: checkpoint schema_is_complete; Type: FK CONSTRAINT; Schema: model; Owner: -
--

ALTER TABLE ONLY model.checkpoint
    ADD CONSTRAINT schema_is_complete FOREIGN KEY (id) REFERENCES model.checkpoint(id);


--
-- PostgreSQL database dump complete
--


