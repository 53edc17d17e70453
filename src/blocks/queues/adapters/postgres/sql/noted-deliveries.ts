import { stale } from './staging.ts'
import { entrySettings, locksStore } from '../../../../../engines/postgres/sql/block-terms.ts'
import { ownTablesOnly } from '../../../../../engines/postgres/sql/commit-triggers.ts'
import type { Marks } from '../../../../../engines/postgres/sql/without-marks.ts'

// Lets a "repeatable read" transaction complete a job that has reported progress since its snapshot.
// Locking the job's row then fails, and no query can see whether the delivery still holds. A unique index can,
// because it ignores snapshots. So the check inserts a twin of the row, whose name ends in a space, and always rolls
// that back. The index covers only running jobs with a note, so other jobs never write to it.
export const notedDeliveries = `create unique index if not exists jobs_with_notes on jobs (rtrim(name), delivery) where delivery <> 0 and note <> '';`

// The trigger that runs during the user's commit. It keeps the delivery from ending in another way until the commit
// is visible. Its row lock detects an outdated snapshot.
export const checkStagedEnd = (marks: Marks): string => `
  create or replace function check_staged_end() returns trigger language plpgsql ${marks.triggerRights} ${entrySettings} as $$
  declare
    v_twin jobs;
    v_index text;
  begin
    ${ownTablesOnly}
    -- Everyone locks the store before a queue, even if the events were appended after the job was completed.
    if current_setting(${locksStore}, true) = 'on' then perform from meta where id = 1 for update; end if;
    perform pg_advisory_xact_lock_shared(queue_lock(new.queue));
    begin
      perform from jobs where name = job_name(new.path) and delivery = new.delivery for share;
      if not found then ${stale('new.path')}; end if;
      return null;
    exception when serialization_failure then
      select * into strict v_twin from jobs where name = job_name(new.path) and delivery = new.delivery;
      v_twin.name := v_twin.name || ' ';
      v_twin.note := '{}';
      v_twin.body := '';
      begin
        insert into jobs select (v_twin).*;
      exception when unique_violation then
        get stacked diagnostics v_index = constraint_name;
        if v_index = 'jobs_with_notes' then return null; end if;
      end;
      raise;
    end;
  end $$;`

export const stagedEndTrigger = (marks: Marks): string => `${checkStagedEnd(marks)}
create constraint trigger job_is_still_held after insert on job_staged initially deferred
for each row when (new.delivery is not null) execute function check_staged_end();`
