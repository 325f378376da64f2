-- Puts the objects of a rebuild in the place of the old ones, in one transaction.

CREATE FUNCTION {work}.reckon_alter(classid oid, objid oid, action text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE (SELECT format('ALTER %s %s %s', replace(type, ' object', ''), identity, action) FROM pg_identify_object(classid, objid, 0));
END $$;

-- `kind` is that of `pg_default_acl`.
CREATE TYPE {work}.reckon_access AS (word text, kind text, owner oid, acl aclitem[]);
CREATE FUNCTION {work}.reckon_rights(classid oid, objid oid) RETURNS {work}.reckon_access LANGUAGE sql AS $$
    SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, CASE relkind WHEN 'S' THEN 'S' ELSE 'r' END, relowner, relacl
    FROM pg_class WHERE (tableoid, oid) = (classid, objid)
    UNION ALL SELECT 'ROUTINE', 'f', proowner, proacl FROM pg_proc WHERE (tableoid, oid) = (classid, objid)
    UNION ALL SELECT 'TYPE', 'T', typowner, typacl FROM pg_type WHERE (tableoid, oid) = (classid, objid) AND typtype <> 'm'
$$;

-- Repeats what was granted and revoked on the old object. Without one, the default privileges of the schema apply.
CREATE FUNCTION {work}.reckon_copy_rights(classid oid, old_id oid, new_id oid) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    old {work}.reckon_access := {work}.reckon_rights(classid, old_id);
    new {work}.reckon_access := {work}.reckon_rights(classid, new_id);
    target record := pg_identify_object(classid, new_id, 0);
    built_in aclitem[] := acldefault(replace(new.kind, 'S', 's')::"char", coalesce(old.owner, new.owner));
    initial aclitem[];
    wanted aclitem[];
    change record;
BEGIN
    IF old.owner <> new.owner AND new.kind <> 'S' THEN
        PERFORM {work}.reckon_alter(classid, new_id, 'OWNER TO ' || old.owner::regrole);
    END IF;
    WITH defaults AS (SELECT * FROM pg_default_acl WHERE defaclrole = new.owner AND defaclobjtype::text = new.kind)
    SELECT coalesce((SELECT defaclacl FROM defaults WHERE defaclnamespace = 0), built_in)
           || (SELECT defaclacl FROM defaults WHERE defaclnamespace = to_regnamespace(target.schema)),
           (SELECT defaclacl FROM defaults WHERE defaclnamespace = '{schema}'::regnamespace)
    INTO initial, wanted;
    wanted := CASE WHEN old_id IS NULL THEN initial || wanted ELSE coalesce(old.acl, built_in) END;
    FOR change IN
        WITH had AS (SELECT grantee, privilege_type, is_grantable FROM aclexplode(nullif(initial, '{}'))),
        gets AS (SELECT grantee, privilege_type, is_grantable FROM aclexplode(nullif(wanted, '{}')))
        SELECT 'REVOKE %s ON %s %s FROM %s' AS command, * FROM (TABLE had EXCEPT TABLE gets) AS revoked
        UNION ALL SELECT 'GRANT %s ON %s %s TO %s %s', * FROM (
            TABLE gets EXCEPT TABLE had
            UNION SELECT grantee, format('%s (%I)', privilege_type, attname), is_grantable
            FROM pg_attribute a JOIN pg_attribute b USING (attname), aclexplode(a.attacl)
            WHERE a.attrelid = old_id AND b.attrelid = new_id AND NOT a.attisdropped) AS granted
        ORDER BY command DESC
    LOOP
        EXECUTE format(change.command, change.privilege_type, new.word, target.identity,
            coalesce(nullif(change.grantee, 0)::regrole::text, 'PUBLIC'), CASE WHEN change.is_grantable THEN 'WITH GRANT OPTION' END);
    END LOOP;
END $$;

-- The objects elsewhere that would be dropped with the old ones.
CREATE FUNCTION {work}.reckon_dependents() RETURNS TABLE (classid oid, objid oid, objsubid int) LANGUAGE sql AS $$
    WITH RECURSIVE retired AS (
        SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND refobjid = '{work}'::regnamespace
        UNION
        SELECT d.classid, d.objid FROM retired r JOIN pg_depend d ON (refclassid, refobjid) = (r.classid, r.objid) WHERE deptype <> 'n')
    SELECT DISTINCT d.classid, d.objid, objsubid FROM retired r JOIN pg_depend d ON (refclassid, refobjid) = (r.classid, r.objid)
    WHERE (d.classid, d.objid) NOT IN (TABLE retired)
$$;

CREATE TYPE {work}.reckon_pair AS (classid oid, objid oid, successor oid);
CREATE TYPE {work}.reckon_view AS (id oid, name text, definition text);

-- The views of users that read the old objects, each after the views that it reads.
CREATE FUNCTION {work}.reckon_views(pairs {work}.reckon_pair[]) RETURNS SETOF {work}.reckon_view LANGUAGE sql AS $$
    WITH RECURSIVE reader (classid, objid, depth) AS (
        SELECT classid, objid, 0 FROM unnest(pairs)
        UNION
        SELECT c.tableoid, c.oid, depth + 1 FROM reader r
        JOIN pg_depend d ON (refclassid, refobjid) = (r.classid, r.objid)
        JOIN pg_rewrite w ON (w.tableoid, w.oid) = (d.classid, d.objid)
        JOIN pg_class c ON c.oid = ev_class WHERE relkind = 'v' AND ev_type = '1' AND c.oid <> r.objid)
    SELECT c.oid, c.oid::regclass::text, concat('WITH (' || array_to_string(reloptions, ', ') || ')', ' AS ', pg_get_viewdef(c.oid))
    FROM reader JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid) GROUP BY c.oid HAVING min(depth) > 0 ORDER BY max(depth)
$$;

-- A view refers to tables by their ids, so it must be defined again.
CREATE FUNCTION {work}.reckon_redefine(view {work}.reckon_view) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    BEGIN
        EXECUTE format('CREATE OR REPLACE VIEW %s %s', view.name, view.definition);
    EXCEPTION WHEN invalid_table_definition THEN
        -- A column has another type. A new view would lack the triggers, rules and defaults of the old one.
        IF EXISTS (SELECT FROM pg_depend WHERE refclassid = 'pg_class'::regclass AND refobjid = view.id AND deptype = 'a') THEN
            RAISE;
        END IF;
        EXECUTE format('ALTER VIEW %s RENAME TO reckon_view_%s', view.name, view.id);
        EXECUTE format('ALTER VIEW %s SET SCHEMA {work}', view.id::regclass);
        EXECUTE format('CREATE VIEW %s %s', view.name, view.definition);
        EXECUTE format('COMMENT ON VIEW %s IS %L', view.name, obj_description(view.id, 'pg_class'));
        PERFORM {work}.reckon_copy_rights('pg_class'::regclass, view.id, view.name::regclass);
    END;
EXCEPTION WHEN syntax_error_or_access_rule_violation THEN
    PERFORM {schema}.reckon_refuse('%s', ARRAY[format('the view %s cannot read the new tables: %s', view.name, SQLERRM)]);
END $$;

-- Queries wait from here on. All locks together have less time than `deadlock_timeout`, so no query is cancelled.
CREATE FUNCTION {work}.reckon_lock(relations oid[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    deadline timestamptz := clock_timestamp() + least('{switch_lock_ms} ms', current_setting('deadlock_timeout')::interval / 2);
    relation record;
BEGIN
    FOR relation IN
        SELECT oid::regclass AS name, relowner::regrole AS owner FROM unnest(relations) WITH ORDINALITY AS listed (oid, turn)
        JOIN pg_class USING (oid) WHERE relkind <> 'S' AND pg_has_role(relowner, 'USAGE') ORDER BY turn DESC
    LOOP
        PERFORM set_config('lock_timeout', greatest(1, 1000 * extract(epoch FROM deadline - clock_timestamp()))::int::text, true);
        -- Unlike `LOCK`, this leaves the other tables of a view alone.
        EXECUTE format('ALTER TABLE %s OWNER TO %s', relation.name, relation.owner);
    END LOOP;
END $$;

-- Refuses to lose what a user has added, or what the new setup still needs.
CREATE FUNCTION {work}.reckon_check_losses(pairs {work}.reckon_pair[]) RETURNS void LANGUAGE sql AS $$
    SELECT {work}.reckon_check_publications();
    SELECT {schema}.reckon_refuse('the new tables lack %s, which no recorded setup has created; add each to the setup, or drop it', ARRAY(
        SELECT name FROM {schema}.reckon_objects('{schema}'), {schema}.reckon_state
        WHERE parent IN (SELECT objid FROM unnest(pairs) WHERE successor IS NOT NULL)
          AND (name = ANY(setup_objects)) IS NOT TRUE
          -- Triggers can create partitions, so those are compared only after the replay.
          AND (NOT in_partition OR rebuild_readers IS NOT NULL)
        EXCEPT SELECT name FROM {schema}.reckon_objects('{next}') ORDER BY 1));
    SELECT {schema}.reckon_refuse('row security applies to the sink on %s; remove FORCE', ARRAY(
        SELECT name FROM unnest('{events,checkpoint,erased_keys}'::text[]) AS name WHERE row_security_active('{next}.' || name)));
    SELECT {schema}.reckon_refuse('the setup calls the function %s, which only the old setup creates', ARRAY(
        SELECT old.proname::text FROM unnest(pairs) JOIN pg_proc old ON (old.tableoid, old.oid) = (classid, objid), pg_proc new
        WHERE new.pronamespace = '{next}'::regnamespace
          AND old.proname::text IN (SELECT (regexp_matches(lower(new.prosrc), '(\w+)\(', 'g'))[1])
        EXCEPT SELECT proname::text FROM pg_proc WHERE oid NOT IN (SELECT objid FROM unnest(pairs))));
$$;

-- The other tables that the functions among these objects write to. The catalog has no record of that, only their text.
CREATE FUNCTION {work}.reckon_outputs(pairs {work}.reckon_pair[]) RETURNS SETOF text LANGUAGE sql AS $$
    SELECT DISTINCT c.oid::regclass::text
    FROM pg_proc p, regexp_matches(prosrc, '{written_table}', 'gi') AS written,
    LATERAL (
        SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
        WHERE lower(relname) = lower(written[2]) AND coalesce(lower(nspname) = lower(written[1]), nspname IN ('{name}', 'public'))
        ORDER BY nspname = 'public' LIMIT 1) AS c
    WHERE p.oid IN (SELECT objid FROM unnest(pairs) UNION SELECT tgfoid FROM unnest(pairs) JOIN pg_trigger ON tgrelid = objid)
      AND NOT proname ^@ 'reckon_note_' AND c.oid NOT IN (SELECT objid FROM unnest(pairs))
$$;

-- With this `search_path`, the catalog prints all names with their schema.
CREATE FUNCTION {work}.reckon_exchange() RETURNS void LANGUAGE plpgsql
SET search_path = pg_catalog SET check_function_bodies = off SET jit = off AS $$
DECLARE
    pairs {work}.reckon_pair[] := ARRAY(SELECT (classid, objid, successor)::{work}.reckon_pair FROM {work}.reckon_replaced());
    views {work}.reckon_view[] := ARRAY(SELECT {work}.reckon_views(pairs));
    created {work}.reckon_pair[] := ARRAY(
        SELECT (classid, objid, NULL)::{work}.reckon_pair FROM {schema}.reckon_objects('{next}') WHERE parent IS NULL);
    -- Such as by `SET search_path FROM CURRENT`.
    self_naming oid[] := ARRAY(
        SELECT oid FROM pg_proc WHERE pronamespace = '{next}'::regnamespace AND concat(proconfig, prosrc) ~ '{next}');
    view {work}.reckon_view;
    object record;
    routine oid;
BEGIN
    PERFORM {work}.reckon_check_losses(pairs);
    UPDATE {schema}.reckon_state SET setup_objects = ARRAY(SELECT name FROM {schema}.reckon_objects('{next}')),
        abandoned_tables = ARRAY(
            SELECT unnest(abandoned_tables) UNION SELECT {work}.reckon_outputs(pairs)
            UNION SELECT name FROM {schema}.reckon_copies() WHERE NOT is_view
            EXCEPT SELECT objid::regclass::text FROM unnest(pairs)
            EXCEPT SELECT {work}.reckon_outputs(created));
    DELETE FROM {schema}.reckon_changed
    WHERE name NOT IN (SELECT name FROM {schema}.reckon_copies() WHERE id NOT IN (SELECT objid FROM unnest(pairs)));
    PERFORM {work}.reckon_copy_rights(new.classid, old.objid, new.objid)
    FROM unnest(created) new LEFT JOIN unnest(pairs) old ON (old.classid, old.successor) = (new.classid, new.objid);
    PERFORM {work}.reckon_lock(
        ARRAY(SELECT objid FROM unnest(pairs) WHERE classid = 'pg_class'::regclass ORDER BY objid) || ARRAY(SELECT id FROM unnest(views)));
    -- The sequence of a column moves with its table.
    FOR object IN
        SELECT * FROM (SELECT *, '{work}' AS target FROM unnest(pairs) UNION ALL SELECT *, '{schema}' FROM unnest(created)) AS moved
        ORDER BY target = '{schema}', (pg_identify_object(classid, objid, 0)).type = 'sequence'
    LOOP
        PERFORM {work}.reckon_alter(object.classid, object.objid, 'SET SCHEMA ' || object.target)
        WHERE (pg_identify_object(object.classid, object.objid, 0)).schema::regnamespace <> object.target::regnamespace;
    END LOOP;
    FOREACH routine IN ARRAY self_naming LOOP
        EXECUTE replace(pg_get_functiondef(routine), '{next}', '{name}');
    END LOOP;
    FOREACH view IN ARRAY views LOOP
        PERFORM {work}.reckon_redefine(view) WHERE EXISTS (
            SELECT FROM {work}.reckon_dependents() JOIN pg_rewrite w ON (w.tableoid, w.oid) = (classid, objid) WHERE ev_class = view.id);
    END LOOP;
    PERFORM {schema}.reckon_refuse('%s would be dropped with the old tables; move each into the setup, or drop it', ARRAY(
        SELECT replace(pg_describe_object(classid, objid, objsubid), '{work}', '{name}') FROM {work}.reckon_dependents()));
    DROP SCHEMA {next};
    INSERT INTO {schema}.reckon_changed SELECT {schema}.reckon_name(c.oid), coalesce({schema}.reckon_versions(c.oid), '{}'), bool_or(is_erasure)
    FROM unnest(created) JOIN pg_class c ON (c.tableoid, c.oid) = (classid, objid), {work}.reckon_late WHERE relkind = 'm' GROUP BY c.oid;
EXCEPTION WHEN syntax_error_or_access_rule_violation OR dependent_objects_still_exist OR feature_not_supported THEN
    PERFORM {schema}.reckon_refuse('the new objects cannot replace the old ones: %s', ARRAY[SQLERRM]);
END $$;

-- The caller has the lock of the schema.
CREATE FUNCTION {work}.reckon_switch(size int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    -- Queries pass these locks, so they can wait until autovacuum gives way.
    EXECUTE (
        SELECT format('LOCK %s IN SHARE UPDATE EXCLUSIVE MODE', string_agg(oid::regclass::text, ', ')) FROM pg_class
        WHERE relkind IN ('r', 'p') AND (relnamespace = '{next}'::regnamespace OR oid IN (SELECT objid FROM {work}.reckon_replaced())));
    LOCK {schema}.events IN SHARE MODE;
    WHILE NOT {work}.reckon_replay(size) LOOP END LOOP;
    -- The replay has cleared all their rows, so no failure remains.
    INSERT INTO {next}.erased_keys SELECT key_id FROM {schema}.erased_keys;
    UPDATE {next}.checkpoint new SET (next_position, caught_up, changes, erasures, table_id) =
        (SELECT next_position, caught_up, changes, erasures, pg_relation_filenode(new.tableoid) FROM {schema}.checkpoint);
    SET CONSTRAINTS ALL IMMEDIATE;
    PERFORM {schema}.reckon_refuse('a trigger or rule skips the changes of %s', '{checkpoint or erased_keys}')
    WHERE (SELECT changes FROM {next}.checkpoint) IS DISTINCT FROM (SELECT changes FROM {schema}.checkpoint)
       OR (SELECT count(*) FROM {next}.erased_keys) <> (SELECT count(*) FROM {schema}.erased_keys);
    PERFORM {work}.reckon_exchange();
    UPDATE {schema}.reckon_state SET rebuild_digest = NULL, switched_at = clock_timestamp();
END $$;
