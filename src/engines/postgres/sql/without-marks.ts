// Lets a block write its SQL functions once, for stores with and without flush marks (see `flush-marks.ts`).
import type { Migration } from '../migration-sql.ts'
import { hasFunction } from './catalog.ts'

/** The SQL expressions for a store with flush marks, which record up to which revision writes are durable. */
export const withMarks = (schema: string) => ({
  newestRevision: `${schema}.newest_revision()`,
  isStoreAhead: `(select revision from ${schema}.store_head order by era desc limit 1)
        > (select position from ${schema}.flushed where scope = 0 order by position desc limit 1)`,
  markStore: `${schema}.mark_store_flushed()`,
  markNewest: `${schema}.mark_flushed(${schema}.newest_revision())`,
  beginWrite: `${schema}.begin_late_write()`,
  endWrite: `${schema}.end_late_write()`,
  announce: (from: string, to: string) => `${schema}.announce(${from}, ${to})`,
  position: (scope: string) => `${schema}.flushed_position(${scope})`,
  keyRow: (key: string) => `flushed_key(${key})`,
  notify: 'notify_unless_late',
  triggerRights: 'security definer',
})

export type Marks = ReturnType<typeof withMarks>

/** The same expressions for a store without marks, whose writes are durable before they are visible. */
export const noMarks: Marks = {
  newestRevision: '(select revision from meta where id = 1)',
  isStoreAhead: 'false',
  markStore: 'false',
  markNewest: 'false',
  beginWrite: 'null::bigint',
  endWrite: 'null::bigint',
  announce: () => 'false',
  position: () => 'null::bigint',
  keyRow: (key) => `keys where key = (${key})`,
  notify: 'pg_notify',
  // Commit triggers get the owner's privileges only with the update that adds the marks.
  triggerRights: 'security invoker',
}

/** A template of SQL in which some values depend on the marks. */
export const usingMarks =
  (texts: TemplateStringsArray, ...values: readonly (string | number | ((marks: Marks) => string))[]) =>
  (marks: Marks): string =>
    String.raw({ raw: texts }, ...values.map((value) => (typeof value === 'function' ? value(marks) : value)))

/**
 * A block's first functions in a store that cannot get flush marks yet. They stay correct when it does. They have no
 * version, so the owner's next client then replaces them. `bearer` is the function whose existence shows this.
 */
export const functionsWithoutMarks = (
  schema: string,
  bearer: string,
  parts: readonly string[],
): Migration => ({
  name: 'functions without flush marks',
  installsFunctions: true,
  isApplied: hasFunction(schema, bearer),
  sql: parts.join('\n'),
})
