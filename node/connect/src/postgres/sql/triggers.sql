-- Examines what the triggers of a removal or erasure use, and whether they can miss rows.

-- The message of this code quotes no data of events, so the sink shows it.
CREATE FUNCTION {schema}.reckon_refuse(message text, names text[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF names <> '{}' THEN
        RAISE SQLSTATE '{refusal}' USING MESSAGE = format(message, array_to_string(names, ', '));
    END IF;
END $$;

CREATE FUNCTION {schema}.reckon_name(relation oid) RETURNS text STABLE LANGUAGE sql AS $$
    SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class WHERE oid = relation
$$;

-- The tables that this transaction has used. Its locks also show dynamic SQL, and statements that have found no row.
CREATE FUNCTION {schema}.reckon_used(OUT used oid[], OUT written oid[]) LANGUAGE plpgsql AS $$
BEGIN
    SELECT array_agg(DISTINCT c.oid), array_agg(DISTINCT c.oid) FILTER (WHERE mode NOT IN ('AccessShareLock', 'RowShareLock'))
    INTO used, written FROM pg_locks JOIN pg_class c ON c.oid = relation
    WHERE pid = pg_backend_pid() AND mode <> 'ShareUpdateExclusiveLock' AND relkind IN ('r', 'p', 'm') AND relpersistence <> 't'
      AND relnamespace <> 'pg_catalog'::regnamespace
      AND NOT (relnamespace = '{schema}'::regnamespace AND relname ~ '^(checkpoint|erased_keys|reckon_.*)$');
END $$;

-- Whether only a foreign key has used a table. Its checks and cascades ignore row security.
CREATE FUNCTION {schema}.reckon_is_only_referenced(relation oid, written oid[]) RETURNS boolean STABLE LANGUAGE sql AS $$
    SELECT EXISTS (SELECT FROM pg_constraint WHERE contype = 'f'
                     AND (conrelid = relation AND confrelid = ANY(written) OR confrelid = relation AND conrelid = ANY(written)))
      AND NOT EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = relation
                        AND classid IN ('pg_rewrite'::regclass, 'pg_proc'::regclass))
      AND NOT EXISTS (SELECT FROM pg_proc, pg_class c, regexp_split_to_table(lower(prosrc), '\W+') AS word
                      WHERE c.oid = relation AND pronamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
                        AND NOT proname ^@ 'reckon_' AND (word = lower(relname) OR relname ~ '\W'))
$$;

-- The tables among `used` whose policies can hide rows from the triggers and rules of the tables `written`.
CREATE FUNCTION {schema}.reckon_hidden(used oid[], written oid[], with_inserts boolean) RETURNS text[] LANGUAGE plpgsql AS $$
BEGIN
    RETURN ARRAY(
        WITH actors (id) AS (
            -- 8 is the bit of `DELETE`, and 16 that of `UPDATE`.
            SELECT CASE WHEN prosecdef THEN proowner ELSE quote_ident(current_user)::regrole::oid END
            FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
            WHERE tgrelid = ANY(written) AND NOT tgisinternal AND NOT tgname ^@ 'reckon_' AND (with_inserts OR tgtype & (8 | 16) <> 0)
            UNION SELECT relowner FROM pg_class WHERE oid = ANY(written) AND relhasrules)
        SELECT DISTINCT {schema}.reckon_name(t.oid) FROM pg_class t, actors JOIN pg_roles r ON r.oid = actors.id,
        LATERAL (VALUES ('r', has_any_column_privilege(r.oid, t.oid, 'SELECT')),
                        ('w', t.oid = ANY(written) AND has_any_column_privilege(r.oid, t.oid, 'UPDATE')),
                        ('d', t.oid = ANY(written) AND has_table_privilege(r.oid, t.oid, 'DELETE'))) AS c (command, is_possible)
        WHERE t.oid = ANY(used) AND relrowsecurity AND is_possible AND NOT rolsuper AND NOT rolbypassrls
          AND (relforcerowsecurity OR NOT pg_has_role(r.oid, relowner, 'USAGE'))
          AND NOT {schema}.reckon_is_only_referenced(t.oid, array_remove(written, t.oid))
          -- A statement on a partitioned table ignores the policies of the partitions.
          AND NOT (relispartition AND pg_partition_root(t.oid)::oid = ANY(CASE WHEN t.oid = ANY(written) THEN written ELSE used END))
          AND (SELECT bool_or(polpermissive AND is_open) AND bool_and(polpermissive OR is_open)
               FROM pg_policy, LATERAL (SELECT pg_get_expr(polqual, polrelid) = 'true' AS is_open) AS condition
               WHERE polrelid = t.oid AND polcmd::text IN ('*', command)
                 AND EXISTS (SELECT FROM unnest(polroles) AS holder WHERE holder = 0 OR pg_has_role(r.oid, holder, 'USAGE'))) IS NOT TRUE
        ORDER BY 1);
END $$;

CREATE FUNCTION {schema}.reckon_refuse_hidden(used oid[], written oid[]) RETURNS void LANGUAGE sql AS $$
    SELECT {schema}.reckon_refuse('row security of %s can hide rows from the triggers; add a policy USING (true) for their role',
        {schema}.reckon_hidden(used, written, false))
$$;

-- Whether an update trigger or rule of `events` may read the data of a row. Only a source in SQL or PL/pgSQL can show that it
-- does not. A rule and a `BEFORE` trigger can also read the row from the table, or through a view or function.
CREATE FUNCTION {schema}.reckon_reads_old_data() RETURNS boolean STABLE LANGUAGE sql AS $$
    WITH actions (definition, body, is_sql, runs_before) AS (
        -- 16 is the bit of `UPDATE`, and 2 that of `BEFORE`.
        SELECT pg_get_triggerdef(t.oid), prosrc, lanname = 'plpgsql', tgtype & 2 <> 0
        FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid JOIN pg_language l ON l.oid = prolang
        WHERE tgrelid = to_regclass('{schema}.events') AND NOT tgisinternal AND NOT tgname ^@ 'reckon_' AND tgtype & 16 <> 0
        UNION ALL
        SELECT '', regexp_replace(pg_get_ruledef(oid), '^.*?\mON UPDATE TO \S*?events', ''), true, true
        FROM pg_rewrite WHERE ev_class = to_regclass('{schema}.events') AND ev_type = '2'
    ), harmless (pattern) AS (
        SELECT format('\mreturn\s+old\s*;|\mold\s*\.\s*"?(%s)\M', string_agg(attname, '|')) FROM pg_attribute
        WHERE attrelid = to_regclass('{schema}.events') AND attname ~ '^\w+$' AND attname NOT IN ('data', 'data_bytes')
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
$$;
