import { stale } from './staging.ts'
import { entrySettings, locksStore } from '../../../../../engines/postgres/sql/block-terms.ts'

/**
 * Lets a "repeatable read" transaction complete a job that has reported progress since its snapshot.
 *
 * Locking the job's row then fails, and no query can see whether the delivery still holds. A unique index
 * can, because it ignores snapshots. So the check inserts a twin of the row, and always rolls that back.
 * The index covers only running jobs with a note, so other jobs never write to it. Names contain no spaces.
 */
export const notedDeliveries = (schema: string): string => `
set local search_path = ${schema}, pg_temp; set local lock_timeout = '2s'; set local statement_timeout = 0;
do $patch$ begin
  if to_regclass('jobs_with_notes') is not null then return; end if;
  if not (select pg_has_role(relowner, 'usage') from pg_class where oid = 'jobs'::regclass) then return; end if;
  create unique index jobs_with_notes on jobs (rtrim(name), delivery) where delivery <> 0 and note <> '';

  create or replace function check_staged_end() returns trigger language plpgsql ${entrySettings} as $$
  declare
    v_twin jobs;
    v_index text;
  begin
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
  end $$;
end $patch$`
