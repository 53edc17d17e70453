// A format level can move data out of the keys. An older client would then wrongly read that nothing is there.
import { flushedGets } from './flushed-reads.ts'
import { readPage } from './paged-reads.ts'
import { levelMark } from './level-mark.ts'

/**
 * Replaces the functions that read keys, so that they refuse the moved keys to statements without `levelMark`.
 * `isMoved` gives the SQL condition for a key. Ranges inside a write are not checked.
 */
export function refusingOlderReads(
  schema: string,
  isMoved: (key: string) => string,
  message: string,
): string {
  const guard = (condition: string): string => `
    if strpos(current_query(), '${levelMark}') = 0 then
      if ${condition} then raise insufficient_privilege using message = '${message}'; end if;
    end if;`
  const ofGets = guard(`exists (select from unnest(p_keys) wanted where ${isMoved('wanted')})`)
  const ofPage = guard(`(${isMoved('p_from')}) and current_query() ~ 'read_(page|txn)[(]'`)
  return (flushedGets(schema, ofGets) + readPage(schema, ofPage)).replaceAll(
    'create function',
    'create or replace function',
  )
}
