-- The state that outlasts a rebuild. The tables of version 0.2.4 get it, and the functions, at their first use.

CREATE TABLE {schema}.reckon_state (
    id boolean PRIMARY KEY DEFAULT true CHECK (id),
    -- The time of the newest event that the checkpoint has seen.
    epoch_us bigint NOT NULL DEFAULT 0,
    -- When the sink began to follow the current history of the store, which may have lost earlier appends.
    followed_since_us bigint,
    -- The time of the last command of the store by then. It can precede a restore, but each later time follows it.
    last_command_us bigint,
    -- A dump was loaded into tables that a sink had filled.
    is_loaded_twice boolean NOT NULL DEFAULT false,
    keeps_removed boolean NOT NULL DEFAULT false,
    -- The state of the erasures at the last refresh of the statistics.
    analyzed text NOT NULL DEFAULT '',
    -- The names from `reckon_objects` that the sink and its setup have created. Null: unknown.
    setup_objects text[],
    -- Other tables that an earlier setup has filled, and the current one does not.
    abandoned_tables text[] NOT NULL DEFAULT '{}',
    -- During a rebuild: its setup, and the table `events` that it reads.
    rebuild_digest text,
    rebuild_source oid,
    -- Once the new tables are full: the transactions whose snapshots are older.
    rebuild_readers text[],
    rebuild_failure text,
    switched_at timestamptz
);
INSERT INTO {schema}.reckon_state DEFAULT VALUES;

-- The tables that removals and erasures have written to, and the materialized views that read them.
CREATE TABLE {schema}.reckon_changed (
    name text PRIMARY KEY,
    -- If only a user can refresh it: the results of `reckon_versions` with the old rows, and whether an erasure has followed.
    versions text[] NOT NULL,
    is_erased boolean NOT NULL
);

-- The removals and erasures that a running rebuild has yet to repeat.
CREATE TABLE {schema}.reckon_pending (
    turn bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    is_removal boolean NOT NULL,
    positions bigint[] NOT NULL
);

-- As a trigger, it also records the changes of a sink of an earlier version.
CREATE FUNCTION {schema}.reckon_note_change() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    noted bigint[];
BEGIN
    IF (SELECT rebuild_digest IS NULL FROM {schema}.reckon_state) THEN
        RETURN NULL;
    ELSIF TG_TABLE_NAME = 'erased_keys' THEN
        noted := ARRAY(SELECT position FROM {schema}.events WHERE key_id = ANY(ARRAY(SELECT key_id FROM changed)));
    ELSE
        noted := ARRAY(SELECT position FROM changed WHERE erased OR TG_OP = 'DELETE');
    END IF;
    INSERT INTO {schema}.reckon_pending (is_removal, positions) SELECT TG_OP = 'DELETE', noted WHERE noted <> '{}';
    RETURN NULL;
END $$;

-- `psql` continues a dump after errors, and adds its rows to the existing ones. An error here would leave no record.
CREATE FUNCTION {schema}.reckon_note_load() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE {schema}.reckon_state SET is_loaded_twice = true WHERE EXISTS (TABLE {schema}.checkpoint);
    RETURN CASE WHEN NOT FOUND THEN NEW END;
END $$;
