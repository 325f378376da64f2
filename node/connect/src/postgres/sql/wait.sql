-- A restored store assigns positions again, but at later times. So position and time together identify an append.
CREATE FUNCTION {schema}.wait_for_append(last_position bigint, epoch_us bigint, timeout interval DEFAULT '5 s')
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET lock_timeout = 0 AS $$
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
                   (SELECT e.epoch_us FROM {schema}.events e WHERE position <= last_position ORDER BY position DESC LIMIT 1) AS before_us,
                   (SELECT e.epoch_us FROM {schema}.events e WHERE position >= last_position ORDER BY position LIMIT 1) AS after_us
            INTO seen FROM {schema}.checkpoint c, {schema}.reckon_state s LIMIT 1;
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
