-- Runs a setup, and lists what it has created.

-- The objects of a schema, and the parts of its tables. A `name` is the same in the schema of a rebuild, and after a
-- restore. `parent` is the table of a part. A partition is also a part of its table, and so is what it does not inherit.
CREATE FUNCTION {schema}.reckon_objects(namespace regnamespace)
RETURNS TABLE (classid oid, objid oid, parent oid, in_partition boolean, created_by xid, name text)
LANGUAGE sql SET jit = off AS $$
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
         regexp_replace(identity, '(?<![\w."])"?({name}|{next})"?\.', '', 'g') AS unqualified
    WHERE unqualified !~ ('\m(wait_for_append\(|reckon_(state|pending|changed|objects|run_setup|delete|suspend|analyze|note'
        '|refuse|name|used|hidden|may_analyze|version|copies|verify))')
$$;

-- `EXECUTE` refuses a `COMMIT`, which would leave the tables with half of their triggers after an error.
CREATE FUNCTION {schema}.reckon_run_setup(setup text, namespace regnamespace) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    -- A database has an extension only once, so it belongs where the setups of other schemas find it too.
    -- A setup that names its schema may expect it there.
    home text := coalesce((
        SELECT quote_ident(candidate) FROM unnest(current_schemas(false)) AS candidate
        WHERE candidate NOT IN ('{name}', '{next}') AND has_schema_privilege(candidate, 'CREATE')
          AND setup !~* '(\m{name}"?\.|search_path[^;]*\m{name}\M)' LIMIT 1), '{schema}');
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
END $$;
