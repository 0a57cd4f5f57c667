-- The last close number assigned, so that none is reused when rows are deleted.
ALTER TABLE run_sequence ADD COLUMN last_close INTEGER NOT NULL DEFAULT 0;
UPDATE run_sequence SET last_close =
    (SELECT coalesce(max(closed_number), 0) FROM visibility WHERE closed_number IS NOT NULL);

-- Finds the runs that closed after a listing began and follow its last page.
DROP INDEX visibility_by_close;
CREATE INDEX visibility_by_close ON visibility (scope, closed_number, start_time) WHERE closed_number IS NOT NULL;

-- The writer now updates visibility_count itself, because a transaction's summed deltas are few.
DROP TRIGGER visibility_counted;
DROP TRIGGER visibility_recounted;
DROP TRIGGER visibility_uncounted;

-- Indexes for time ranges and for the measurements of closed runs.
CREATE INDEX visibility_by_start ON visibility (scope, start_time);
CREATE INDEX visibility_by_execution ON visibility (scope, execution_time);
CREATE INDEX visibility_by_duration ON visibility (scope, execution_duration) WHERE execution_duration IS NOT NULL;
CREATE INDEX visibility_by_length ON visibility (scope, history_length) WHERE history_length IS NOT NULL;
CREATE INDEX visibility_by_size ON visibility (scope, history_size_bytes) WHERE history_size_bytes IS NOT NULL;
CREATE INDEX visibility_by_transitions ON visibility (scope, state_transition_count)
    WHERE state_transition_count IS NOT NULL;
