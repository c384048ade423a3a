-- Keeps engines below the level of abilities in use from leading. That level is "abilities" in seat.features, also for a
-- configured cluster. Takes SHARE ROW EXCLUSIVE on fence and seat for a moment.

-- A replica below the level does not take the seat, and does not keep it if it was given it or the level has risen.
CREATE FUNCTION heddle_guard_seat() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    has int8;
BEGIN
    EXECUTE format('SELECT (features ->> ''abilities'')::int8 FROM %I.replicas WHERE name = $1', TG_TABLE_SCHEMA) INTO has USING NEW.holder;
    IF coalesce(has, 0) >= (NEW.features ->> 'abilities')::int8 THEN
        RETURN NEW;
    END IF;
    IF NEW.term <> OLD.term THEN
        RETURN NULL;
    END IF;
    NEW.holder := NULL;
    RETURN NEW;
END $$;
CREATE TRIGGER guard_seat BEFORE UPDATE OF holder, features ON seat FOR EACH ROW
    WHEN (NEW.holder IS NOT NULL AND NEW.features ->> 'abilities' IS NOT NULL) EXECUTE FUNCTION heddle_guard_seat();

-- Raises HD003 if an engine below the level takes over. An engine tells its level in the setting heddle.abilities.
-- Earlier releases do not: those of level 3 write the epoch to tag_index in the same statement, and the others have at
-- most level 1. They log the message, but no hint.
CREATE FUNCTION heddle_guard_fence() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    has   int8 := nullif(current_setting('heddle.abilities', true), '')::int8;
    needs int8;
BEGIN
    EXECUTE format('SELECT (features ->> ''abilities'')::int8 FROM %I.seat WHERE one', TG_TABLE_SCHEMA) INTO needs;
    IF has IS NULL THEN
        EXECUTE format('SELECT CASE WHEN epoch = $1 THEN 3 ELSE 1 END FROM %I.tag_index WHERE one', TG_TABLE_SCHEMA) INTO has USING NEW.epoch;
    END IF;
    IF coalesce(has, 1) < needs THEN
        RAISE EXCEPTION 'this engine is too old to lead: newer engines use "abilities" at level %; upgrade it, or see "Going back" in OPERATIONS.md', needs
            USING ERRCODE = 'HD003';
    END IF;
    RETURN NULL;
END $$;
CREATE TRIGGER guard_fence AFTER UPDATE OF cluster_id ON fence FOR EACH ROW
    WHEN (NEW.epoch <> OLD.epoch) EXECUTE FUNCTION heddle_guard_fence();
