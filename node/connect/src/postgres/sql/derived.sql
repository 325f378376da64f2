-- Tracks the tables and views with derived data that a removal or erasure concerns, until they are refreshed.

-- Without the right, `ANALYZE` skips a table and succeeds.
CREATE FUNCTION {schema}.reckon_may_analyze(relation oid) RETURNS boolean STABLE LANGUAGE sql AS $$
    SELECT pg_has_role(relowner, 'USAGE') OR has_table_privilege(oid, 'SELECT') AND CASE
        WHEN pg_has_role('pg_database_owner', 'USAGE') AND has_table_privilege(oid, 'UPDATE, DELETE') THEN true
        WHEN current_setting('server_version_num')::int >= 170000 THEN has_table_privilege(oid, 'MAINTAIN')
        ELSE false END
    FROM pg_class WHERE oid = relation
$$;

-- The first value changes with each `REFRESH` of a materialized view, and with each `ANALYZE` of a table. Null: it has had none.
-- `GRANT` and `VACUUM FULL` change it too, so a view has two more: one changes if a `REFRESH` removes data, and one with
-- these commands. Only a `REFRESH` replaces the TOAST table; `VACUUM FULL` and `CLUSTER` replace its contents.
CREATE FUNCTION {schema}.reckon_versions(relation oid) RETURNS text[] STABLE LANGUAGE sql AS $$
    SELECT CASE WHEN relkind = 'm' THEN CASE WHEN relispopulated THEN ARRAY[
                    xmin::text,
                    concat('rows ', coalesce(nullif(reltoastrelid, 0), relfilenode), ' ', pg_stat_get_tuples_deleted(oid)),
                    concat_ws(' ', 'other', relfilenode, relowner, relacl, reloptions)] END
                WHEN reltuples >= 0 THEN ARRAY[concat(extract(epoch FROM
                    greatest(pg_stat_get_last_analyze_time(oid), pg_stat_get_last_autoanalyze_time(oid))))] END
    FROM pg_class WHERE oid = relation
$$;

CREATE FUNCTION {schema}.reckon_is_unrefreshed(versions text[], earlier text[]) RETURNS boolean IMMUTABLE LANGUAGE sql AS $$
    SELECT (versions[1] = ANY(earlier) OR versions[2] = ANY(earlier) AND versions[3] <> ALL(earlier)) IS TRUE
$$;

-- Unlike `to_regclass`, this needs no right on the schema.
CREATE FUNCTION {schema}.reckon_named(name text) RETURNS oid STABLE LANGUAGE sql AS $$
    SELECT oid FROM pg_class
    WHERE relname = (parse_ident(name))[2]::name AND relnamespace = to_regnamespace(quote_ident((parse_ident(name))[1]))
$$;

-- Stands in `reckon_changed` for the name of a relation that another transaction is still creating.
CREATE FUNCTION {schema}.reckon_name_new(relation oid) RETURNS text IMMUTABLE LANGUAGE sql AS $$
    SELECT 'reckon_new."' || relation || '"'
$$;

-- These relations, and the views and functions that read them, also through others.
-- A function with a quoted body has no recorded dependencies, so its text must show them.
CREATE FUNCTION {schema}.reckon_used_by(relations oid[]) RETURNS SETOF oid STABLE LANGUAGE sql ROWS 10 AS $$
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

-- The rows of `reckon_changed` that refreshes have outdated, with their new values.
-- A materialized view copies the old rows of another one, so its refresh counts only after that of the other.
CREATE FUNCTION {schema}.reckon_versions_to_note() RETURNS TABLE (name text, versions text[], is_erased boolean)
STABLE LANGUAGE plpgsql ROWS 10 SET jit = off AS $$
#variable_conflict use_column
BEGIN
    IF NOT EXISTS (SELECT FROM {schema}.reckon_changed WHERE versions <> '{}') THEN
        RETURN;
    END IF;
    RETURN QUERY WITH views AS (
        SELECT c.oid AS id, {schema}.reckon_name(c.oid) AS name, versions, is_erased, current_versions,
            {schema}.reckon_is_unrefreshed(current_versions, versions) OR versions = '{created}'
                OR NOT relispopulated AND c.xmax::text = ANY(versions) AS is_unrefreshed,
            ARRAY[-age(c.xmin), c.cmin::text::bigint] AS refreshed_at, c.xmax::text AS refresher,
            relispopulated OR c.xmax <> 0 AS has_rows
        FROM (SELECT DISTINCT reader FROM {schema}.reckon_changed, {schema}.reckon_used_by(ARRAY[
                  CASE versions WHEN '{created}' THEN (parse_ident(name))[2]::oid ELSE {schema}.reckon_named(name) END]) AS reader
              WHERE versions <> '{}') AS readers
        JOIN pg_class c ON c.oid = reader AND relkind = 'm'
        CROSS JOIN {schema}.reckon_versions(c.oid) AS current_versions
        LEFT JOIN LATERAL (
            SELECT * FROM {schema}.reckon_changed WHERE name IN ({schema}.reckon_name_new(c.oid), {schema}.reckon_name(c.oid))
            ORDER BY versions <> '{created}' LIMIT 1) AS known ON true
    ), stale AS (
        SELECT copy.id, bool_or(source.is_erased) AS is_erased,
            -- A refresh that runs before the commit of that of its source still reads the old rows.
            bool_or(source.is_unrefreshed AND copy.refresher <> source.refresher) AS is_too_early
        FROM views source, {schema}.reckon_used_by(ARRAY[source.id]) AS reader_id
        JOIN views reader ON reader.id = reader_id, {schema}.reckon_used_by(ARRAY[reader.id]) AS copy_id
        JOIN views copy ON copy.id = copy_id AND copy.has_rows
        WHERE source.versions <> '{}' AND (source.is_unrefreshed AND source.has_rows OR reader.refreshed_at < source.refreshed_at)
        GROUP BY copy.id)
    SELECT name, CASE WHEN stale.id IS NULL THEN '{}' ELSE current_versions || refresher END, coalesce(stale.is_erased, views.is_erased)
    FROM views LEFT JOIN stale USING (id)
    WHERE CASE WHEN stale.id IS NULL THEN versions <> '{}'
               ELSE versions IS NULL OR NOT versions @> current_versions OR stale.is_erased <> views.is_erased
                 OR is_too_early AND refresher <> ALL(versions) END;
END $$;

-- Without this record, a later refresh of a view would outdate the views that read it again.
CREATE FUNCTION {schema}.reckon_note_refreshes() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    -- Their creation has ended, so the next statement sees those that exist.
    created text[] := ARRAY(
        SELECT name FROM {schema}.reckon_changed WHERE versions = '{created}' AND NOT EXISTS (
            SELECT FROM pg_locks WHERE name = {schema}.reckon_name_new(relation) AND NOT EXISTS (SELECT FROM pg_class WHERE oid = relation)));
BEGIN
    INSERT INTO {schema}.reckon_changed SELECT * FROM {schema}.reckon_versions_to_note()
    ON CONFLICT (name) DO UPDATE SET versions = excluded.versions, is_erased = excluded.is_erased;
    DELETE FROM {schema}.reckon_changed WHERE name = ANY(created);
END $$;

-- The relations of `reckon_changed`. `ANALYZE` keeps the old values of an empty materialized view, which can get no placeholder.
CREATE FUNCTION {schema}.reckon_copies()
RETURNS TABLE (id oid, name text, is_view boolean, is_outdated boolean, keeps_samples boolean)
STABLE LANGUAGE plpgsql ROWS 10 SET jit = off AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY WITH newer AS (SELECT * FROM {schema}.reckon_versions_to_note())
    SELECT c.oid, name, relkind = 'm', is_erased AND {schema}.reckon_is_unrefreshed({schema}.reckon_versions(c.oid), versions),
        is_erased AND reltuples = 0 AND EXISTS (
            SELECT FROM pg_stats WHERE schemaname = (parse_ident(name))[1]::name AND tablename = relname
              AND num_nonnulls(most_common_vals, histogram_bounds, most_common_elems) > 0)
    FROM (TABLE newer UNION ALL SELECT * FROM {schema}.reckon_changed WHERE name NOT IN (SELECT name FROM newer)) AS changed
    JOIN pg_class c ON c.oid = {schema}.reckon_named(name);
END $$;

-- Follows the triggers of a removal or erasure, in their transaction. Fails if they may have missed rows.
-- No erasure can concern the data of rows without keys.
CREATE FUNCTION {schema}.reckon_verify(is_erasure boolean, has_keys boolean) RETURNS void LANGUAGE plpgsql SET jit = off AS $$
DECLARE
    has_counts boolean := current_setting('track_counts');
    tables record;
BEGIN
    IF NOT is_erasure AND has_counts AND pg_stat_get_xact_tuples_deleted('{schema}.events'::regclass) = 0 THEN
        RETURN;
    END IF;
    PERFORM {schema}.reckon_refuse('the trigger %s is disabled, so derived rows would stay; enable or drop it', ARRAY(
        SELECT tgname::text FROM pg_trigger WHERE tgrelid = '{schema}.events'::regclass AND NOT tgisinternal
          AND NOT tgname ^@ 'reckon_' AND tgenabled = 'D' AND tgtype & CASE WHEN is_erasure THEN 16 ELSE 8 END <> 0));
    tables := {schema}.reckon_used();
    PERFORM {schema}.reckon_refuse_hidden(tables.used, tables.written);
    IF NOT has_keys THEN
        RETURN;
    END IF;
    PERFORM {schema}.reckon_note_refreshes();
    -- A view that is being created has read the old rows, but only its lock shows it yet.
    WITH locks AS (SELECT * FROM pg_locks WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()))
    INSERT INTO {schema}.reckon_changed SELECT DISTINCT {schema}.reckon_name_new(relation), '{created}'::text[], is_erasure FROM locks
    WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock' AND NOT EXISTS (SELECT FROM pg_class WHERE oid = relation)
      AND pid IN (SELECT pid FROM locks WHERE relation = ANY(tables.written) AND pid <> pg_backend_pid())
    ON CONFLICT DO NOTHING;
    WITH reached (id) AS (
        SELECT {schema}.reckon_used_by(ARRAY(
            SELECT unnest(id || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(id))) FROM unnest(tables.written) AS id))
    ), changed AS (
        SELECT {schema}.reckon_name(id) AS name, CASE
            -- A trigger has refreshed it, but possibly before a view that it reads.
            WHEN relkind = 'm' AND id = ANY(tables.written) THEN '{refreshed}'
            -- A running refresh still reads the old rows.
            WHEN relkind = 'm' THEN {schema}.reckon_versions(id) || c.xmax::text
            WHEN {schema}.reckon_may_analyze(id) THEN '{}'
            WHEN has_counts AND pg_stat_get_xact_tuples_updated(id) + pg_stat_get_xact_tuples_deleted(id) = 0 THEN '{}'
            ELSE coalesce({schema}.reckon_versions(id), '{}') END AS versions
        FROM reached JOIN pg_class c ON c.oid = id WHERE relkind <> 'v')
    INSERT INTO {schema}.reckon_changed AS known SELECT name, versions, is_erasure FROM changed
    -- A conflict would lock the row, and an erasure would wait for a slow writer.
    WHERE NOT EXISTS (SELECT FROM {schema}.reckon_changed k WHERE k.name = changed.name AND k.versions @> changed.versions
                        AND (k.is_erased OR NOT is_erasure OR changed.versions = '{}'))
    ON CONFLICT (name) DO UPDATE SET versions = excluded.versions,
        is_erased = is_erasure OR known.is_erased AND {schema}.reckon_is_unrefreshed(excluded.versions, known.versions);
END $$;
