-- Removes rows, and their copies in the statistics.

-- Only an index scan deletes in the order of the positions. The subquery restores the settings before triggers run.
CREATE FUNCTION {schema}.reckon_delete(events regclass, positions bigint[]) RETURNS void LANGUAGE plpgsql AS $$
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
END $$;

-- Disables the triggers and rules of a table. Returns the statements that enable them, for the same transaction.
CREATE FUNCTION {schema}.reckon_suspend(target regclass) RETURNS text LANGUAGE plpgsql AS $$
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

-- A statement that inserts one row. Where bounds or checks apply, it searches the combinations of the sampled values.
-- A sample of one row keeps none of them.
CREATE FUNCTION {schema}.reckon_analyze_placeholder(target regclass, family oid[]) RETURNS text LANGUAGE sql AS $$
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
$$;

-- `ANALYZE` keeps the old values of an empty table, so it gets a row that no other transaction sees.
CREATE FUNCTION {schema}.reckon_analyze_empty(target regclass) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    enabling text := {schema}.reckon_suspend(target);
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
    EXECUTE {schema}.reckon_analyze_placeholder(target, family) INTO STRICT placeholder;
    FOR member IN SELECT DISTINCT unnest(family) LOOP
        EXECUTE format('SELECT NOT EXISTS (SELECT FROM %s OFFSET 1)', member) INTO is_alone;
        IF is_alone OR member = target THEN
            EXECUTE format('ANALYZE %s', member);
        END IF;
    END LOOP;
    EXECUTE format('DELETE FROM ONLY %s WHERE ctid = $1', target) USING placeholder;
    SET CONSTRAINTS ALL IMMEDIATE;
    EXECUTE enabling;
END $$;

-- Replaces the sampled values of a table, of its indexes and of its extended statistics.
CREATE FUNCTION {schema}.reckon_analyze(target regclass) RETURNS void LANGUAGE plpgsql AS $$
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
    ELSIF NOT {schema}.reckon_may_analyze(target) THEN
        PERFORM {schema}.reckon_refuse('the sink may not analyze %s; run ANALYZE as its owner, or give the table to the role of the sink',
            ARRAY(SELECT name FROM {schema}.reckon_copies() WHERE id = target AND is_outdated));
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
            PERFORM {schema}.reckon_analyze_empty(target);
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
END $$;
